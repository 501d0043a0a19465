using System.Collections.Concurrent;
using System.Globalization;
using System.Text;

namespace Redis.Server.Frontend;

/// <summary>
/// Writes log lines to standard output or the log file, in Redis's format <c>pid:role DD Mon YYYY HH:MM:SS.mmm level
/// message</c>. The file is opened for each line, as in Redis, so that logrotate may move it away at any time. A
/// separate thread writes, because a disk that does not answer must not stop consensus, which then hands leadership
/// over.
/// </summary>
internal sealed class LogSink : IDisposable
{
    private const int MostWaiting = 10_000;
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(1);

    private static readonly byte[] EndOfStart = [];

    private readonly BlockingCollection<byte[]> _lines = new(MostWaiting);
    private readonly Thread _thread;
    private readonly string? _path;
    private readonly Stream? _output;
    private readonly SystemLog? _system;
    private Stream? _starter;
    private readonly TimeProvider _clock;

    /// <summary>Logs to the options' log file, or to standard output.</summary>
    /// <param name="options">The options.</param>
    /// <param name="starter">Gets the same lines until <see cref="LeaveStarter"/>.</param>
    public LogSink(ServerOptions options, Stream? starter = null)
        : this(options.LogFile.Length > 0 ? options.PathOf(options.LogFile) : null, TimeProvider.System, starter,
            SystemLog.Open(options.Syslog))
    {
    }

    public LogSink(string? path, TimeProvider clock, Stream? starter = null, SystemLog? system = null)
    {
        _system = system;
        _starter = starter;
        _path = path;
        _clock = clock;
        if (path is null)
            _output = Console.OpenStandardOutput();
        else
            OpenFile(path).Dispose(); // a log file that cannot be written is an error at the start
        _thread = new Thread(Run) { Name = "log", IsBackground = true };
        _thread.Start();
    }

    /// <summary>
    /// Checks whether the log file can be written, without creating it: it would belong to the user who checks.
    /// </summary>
    /// <exception cref="ConfigurationException">Its directory is missing, or it is one itself.</exception>
    public static void Check(ServerOptions options)
    {
        if (options.LogFile.Length == 0)
            return;
        string path = options.PathOf(options.LogFile);
        if (Directory.Exists(path) || !Directory.Exists(Path.GetDirectoryName(path)))
        {
            string directive = $"logfile {options.LogFile}";
            throw new ConfigurationException("the configuration", 0, directive, $"Can't open the log file {path}");
        }
    }

    /// <summary>The letter after the process id: M leads, S follows, C neither (starting, or no member yet).</summary>
    public char Role { get; set; } = 'C';

    public void Write(LogVerbosity verbosity, string message)
    {
        DateTimeOffset now = _clock.GetLocalNow();
        _system?.Write(now, verbosity, message);
        string time = now.ToString("dd MMM yyyy HH:mm:ss.fff", CultureInfo.InvariantCulture);
        byte[] line = Encoding.UTF8.GetBytes($"{Environment.ProcessId}:{Role} {time} {Letter(verbosity)} {message}\n");
        try
        {
            _lines.TryAdd(line); // dropped if thousands wait: then the disk is the problem, as they say
        }
        catch (InvalidOperationException)
        {
            // A thread logs something while the process ends.
        }
    }

    /// <summary>The node has started: whoever waited for that sees no more lines.</summary>
    public void LeaveStarter() => _lines.TryAdd(EndOfStart);

    /// <summary>Writes the remaining lines, if possible.</summary>
    public void Dispose()
    {
        _lines.CompleteAdding();
        if (_thread.Join(Patience))
            _output?.Dispose();
        _system?.Dispose();
    }

    private void Run()
    {
        foreach (byte[] line in _lines.GetConsumingEnumerable())
        {
            try
            {
                WriteLine(line);
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                // A full disk or a closed terminal must not stop the server, and this cannot be logged.
            }
        }
    }

    private void WriteLine(byte[] line)
    {
        if (line == EndOfStart)
        {
            Stream? starter = _starter;
            _starter = null;
            if (starter is not null)
                Daemon.Report(starter);
            return;
        }

        if (_output is not null)
        {
            _output.Write(line);
        }
        else
        {
            using FileStream file = OpenFile(_path!);
            file.Write(line);
        }

        _starter?.Write(line);
    }

    private static FileStream OpenFile(string path) =>
        new(path, FileMode.Append, FileAccess.Write, FileShare.ReadWrite | FileShare.Delete, bufferSize: 0);

    private static char Letter(LogVerbosity verbosity) => verbosity switch
    {
        LogVerbosity.Debug => '.',
        LogVerbosity.Verbose => '-',
        LogVerbosity.Notice => '*',
        _ => '#',
    };
}
