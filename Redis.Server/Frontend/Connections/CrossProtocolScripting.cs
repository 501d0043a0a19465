using Microsoft.Extensions.Logging;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// Defends against cross-protocol scripting. A web page can make a browser send an HTTP request, with commands in its
/// body, to a local server. As in Redis, a line that starts with POST or Host: closes the connection before the body is
/// parsed.
/// </summary>
internal sealed class CrossProtocolScripting(ILogger logger)
{
    private const int WarningIntervalMilliseconds = 60_000;

    private long _warnedAt = -WarningIntervalMilliseconds;

    public static bool IsHttpRequest(CommandArgs args) => args.Is(0, "post"u8) || args.Is(0, "host:"u8);

    /// <summary>Logs a warning, at most once a minute. Thread-safe.</summary>
    public void LogWarning(string address)
    {
        long now = Platform.TickCount;
        long warnedAt = Volatile.Read(ref _warnedAt);
        if (now - warnedAt >= WarningIntervalMilliseconds
            && Interlocked.CompareExchange(ref _warnedAt, now, warnedAt) == warnedAt)
        {
            logger.LogWarning(
                "Possible SECURITY ATTACK detected. It looks like somebody is sending POST or Host: commands to Redis. "
                + "This is likely due to an attacker attempting to use Cross Protocol Scripting to compromise your Redis instance. Connection from {Address} aborted.",
                address);
        }
    }
}
