using System.Net.Security;
using Microsoft.Extensions.Logging;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tools.Proxy;

/// <summary>The proxy's TLS options, which follow changes of their files. Thread-safe.</summary>
internal sealed class RenewedTls(TlsArguments arguments, ILogger logger)
{
    private const long CheckInterval = 1000;

    private readonly Lock _lock = new();
    private byte[] _contents = Read(arguments.Paths);
    private Func<string, SslClientAuthenticationOptions> _options = arguments.Load()!;
    private long _checkedAt = Environment.TickCount64;

    public SslClientAuthenticationOptions OptionsFor(string host) => Current()(host);

    private static byte[] Read(IEnumerable<string> paths)
    {
        try
        {
            return [.. paths.SelectMany(FilesAt).SelectMany(File.ReadAllBytes)];
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            return []; // Load names the cause
        }
    }

    private static string[] FilesAt(string path) =>
        Directory.Exists(path) ? [.. Directory.GetFiles(path).Order(StringComparer.Ordinal)] : [path];

    private Func<string, SslClientAuthenticationOptions> Current()
    {
        lock (_lock)
        {
            if (Environment.TickCount64 - _checkedAt >= CheckInterval)
            {
                _checkedAt = Environment.TickCount64;
                ReloadIfChanged();
            }

            return _options;
        }
    }

    private void ReloadIfChanged()
    {
        byte[] contents = Read(arguments.Paths);
        if (contents.AsSpan().SequenceEqual(_contents))
            return;

        _contents = contents;
        try
        {
            _options = arguments.Load()!;
            logger.LogInformation("Loaded the renewed TLS files");
        }
        catch (ConfigurationException exception)
        {
            logger.LogWarning("The changed TLS files are not used: {Reason}", exception.Message);
        }
    }
}
