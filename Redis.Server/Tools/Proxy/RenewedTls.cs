using System.Net.Security;
using Microsoft.Extensions.Logging;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tools.Proxy;

/// <summary>The proxy's TLS options, which follow changes of their files. Thread-safe.</summary>
internal sealed class RenewedTls(TlsArguments arguments, ILogger logger)
{
    private const long CheckInterval = 1000;

    private readonly Lock _lock = new();
    private readonly RenewalWatch _watch = new(arguments.Paths.SelectMany(FilesAt));
    private Func<string, SslClientAuthenticationOptions> _options = arguments.LoadFiles();
    private long _checkedAt = Environment.TickCount64;

    public SslClientAuthenticationOptions OptionsFor(string host)
    {
        using Lock.Scope scope = _lock.EnterScope();
        if (Environment.TickCount64 - _checkedAt >= CheckInterval)
        {
            _checkedAt = Environment.TickCount64;
            if (_watch.Poll(LoadUnlessFaulty, Warn, isImmediate: true))
                logger.LogInformation("Loaded the renewed TLS files");
        }

        return _options(host);
    }

    private static string[] FilesAt(string path) =>
        Directory.Exists(path) ? [.. Directory.GetFiles(path).Order(StringComparer.Ordinal)] : [path];

    private void Warn(string fault) => logger.LogWarning("The changed TLS files are not used: {Reason}", fault);

    private string? LoadUnlessFaulty()
    {
        try
        {
            _options = arguments.LoadFiles();
            return null;
        }
        catch (ConfigurationException exception)
        {
            return exception.Message;
        }
    }
}
