using System.Globalization;
using System.Net.Sockets;
using System.Text;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Logging;

/// <summary>Sends log lines to the system log as syslog(3) does: one datagram per line, without retries.</summary>
internal sealed class SystemLog(SyslogSection options, string path) : IDisposable
{
    private readonly UnixDomainSocketEndPoint _endpoint = new(path);
    private readonly Socket _socket = new(AddressFamily.Unix, SocketType.Dgram, ProtocolType.Unspecified)
    {
        Blocking = false,
    };

    /// <summary>Returns null if syslog is disabled or unavailable on this platform.</summary>
    public static SystemLog? Open(SyslogSection options)
    {
        if (!options.Enabled || OperatingSystem.IsWindows())
            return null;

        return new SystemLog(options, OperatingSystem.IsMacOS() ? "/var/run/syslog" : "/dev/log");
    }

    public void Write(DateTimeOffset time, LogVerbosity verbosity, string message)
    {
        // The syslog severities: 7 is debug, 6 info, 5 notice and 4 warning.
        int severity = verbosity switch
        {
            LogVerbosity.Debug => 7,
            LogVerbosity.Verbose => 6,
            LogVerbosity.Notice => 5,
            _ => 4,
        };
        string line = string.Create(CultureInfo.InvariantCulture,
            $"<{options.Facility * 8 + severity}>{time:MMM} {time.Day,2} {time:HH:mm:ss} {options.Ident}[{Environment.ProcessId}]: {message}");
        try
        {
            _socket.SendTo(Encoding.UTF8.GetBytes(line), _endpoint);
        }
        catch (Exception exception) when (exception is SocketException or ObjectDisposedException)
        {
            // No syslog daemon is listening, its queue is full, or the process is exiting.
        }
    }

    public void Dispose() => _socket.Dispose();
}
