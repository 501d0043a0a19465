using Microsoft.Extensions.Logging;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// Warns when a certificate of this node has expired or expires soon: at startup, after a reload, and daily.
/// </summary>
internal sealed class CertificateWatch(Func<IReadOnlyList<CertificateTerm>> terms, ILogger logger) : IDisposable
{
    private static readonly TimeSpan Notice = TimeSpan.FromDays(30);
    private static readonly TimeSpan Day = TimeSpan.FromDays(1);
    private static readonly TimeSpan Interval = TimeSpan.FromMinutes(1);

    private IReadOnlyList<CertificateTerm> _known = [];
    private DateTime _saidAt;
    private ITimer? _timer;

    public void Start() =>
        _timer = Platform.Time.CreateTimer(_ => Look(DateTime.UtcNow), null, TimeSpan.Zero, Interval);

    public void Dispose() => _timer?.Dispose();

    /// <summary>Logs any warnings that are due. Not thread-safe.</summary>
    public void Look(DateTime now)
    {
        IReadOnlyList<CertificateTerm> current = terms();
        if (ReferenceEquals(current, _known) && now - _saidAt < Day)
            return;

        (_known, _saidAt) = (current, now);
        foreach (CertificateTerm term in current)
        {
            if (term.End <= now)
            {
                logger.LogWarning(
                    "{Option}: the certificate '{Subject}' expired on {End}. Other nodes and clients refuse this node: {Advice}",
                    term.Option, term.Subject, CertificateCheck.Moment(term.End), Advice(term));
            }
            else if (term.End - now < Notice)
            {
                logger.LogWarning(
                    "{Option}: the certificate '{Subject}' expires on {End}, in {Days} days. Then other nodes and clients refuse this node: {Advice}",
                    term.Option, term.Subject, CertificateCheck.Moment(term.End), (int)(term.End - now).TotalDays,
                    Advice(term));
            }
        }
    }

    private static string Advice(CertificateTerm term) =>
        $"write a new one and its key into files and CONFIG SET {term.Option} FILE {term.Option.Replace("cert", "key", StringComparison.Ordinal)} FILE";
}
