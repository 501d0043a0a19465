using Microsoft.Extensions.Logging;

namespace Redis.Server.Frontend.Security;

/// <summary>
/// Warns when a certificate of this node has expired or expires soon: at startup, after a reload, and daily.
/// </summary>
internal sealed class CertificateExpiryMonitor(Func<IReadOnlyList<CertificateExpiry>> getExpiries, ILogger logger)
    : IDisposable
{
    private static readonly TimeSpan WarningPeriod = TimeSpan.FromDays(30);
    private static readonly TimeSpan Day = TimeSpan.FromDays(1);
    private static readonly TimeSpan Interval = TimeSpan.FromMinutes(1);

    private IReadOnlyList<CertificateExpiry> _known = [];
    private DateTime _lastCheckedAt;
    private ITimer? _timer;

    public void Start() =>
        _timer = Platform.Time.CreateTimer(_ => Check(Platform.UtcNow.UtcDateTime), null, TimeSpan.Zero, Interval);

    public void Dispose() => _timer?.Dispose();

    /// <summary>Logs any warnings that are due. Not thread-safe.</summary>
    public void Check(DateTime now)
    {
        IReadOnlyList<CertificateExpiry> current = getExpiries();

        // A reload replaces the list. An unchanged list is checked only once a day.
        if (ReferenceEquals(current, _known) && now - _lastCheckedAt < Day)
            return;

        (_known, _lastCheckedAt) = (current, now);
        foreach (CertificateExpiry expiry in current)
        {
            if (expiry.ExpiresAt <= now)
            {
                logger.LogWarning(
                    "{Option}: the certificate '{Subject}' expired on {End}. Other nodes and clients refuse this node: {Advice}",
                    expiry.Option, expiry.Subject, CertificateCheck.FormatTime(expiry.ExpiresAt), Advice(expiry));
            }
            else if (expiry.ExpiresAt - now < WarningPeriod)
            {
                logger.LogWarning(
                    "{Option}: the certificate '{Subject}' expires on {End}, in {Days} days. Then other nodes and clients refuse this node: {Advice}",
                    expiry.Option, expiry.Subject, CertificateCheck.FormatTime(expiry.ExpiresAt),
                    (int)(expiry.ExpiresAt - now).TotalDays,
                    Advice(expiry));
            }
        }
    }

    private static string Advice(CertificateExpiry expiry) =>
        $"replace the files of {expiry.Option} and {expiry.Option.Replace("cert", "key", StringComparison.Ordinal)}, "
        + "which then load by themselves";
}
