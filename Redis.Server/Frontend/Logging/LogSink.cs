using System.Collections.Concurrent;
using System.Globalization;
using System.Text;
using Raft.Storage.Disk;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Logging;

/// <summary>
/// Writes log lines to standard output or the log file, in Redis's format <c>pid:role DD Mon YYYY HH:MM:SS.mmm level
/// message</c>. As in Redis, the file is reopened for each line, so logrotate can move it at any time. Writing has its
/// own thread, so that a stalled disk cannot block the Raft code, which must still be able to transfer leadership.
/// </summary>
internal sealed class LogSink : IDisposable
{
    /// <summary>
    /// The byte that a daemon sends to its launching process once startup has succeeded. No log line contains it.
    /// </summary>
    public const byte StartedMark = 0;

    private const int MaxQueuedLines = 10_000;
    private static readonly TimeSpan FlushTimeout = TimeSpan.FromSeconds(1);

    // A sentinel in the queue of lines, compared by reference. It makes the log thread send StartedMark.
    private static readonly byte[] StartupFinished = [];

    private readonly BlockingCollection<byte[]> _lines = [];
    private readonly Thread _thread;
    private readonly string? _path;
    private readonly Stream? _output;
    private readonly SystemLog? _syslog;
    private Stream? _launcher;
    private readonly TimeProvider _clock;

    /// <summary>Logs to the configured log file, or to standard output.</summary>
    /// <param name="options">The node's options.</param>
    /// <param name="launcher">
    /// A stream to the process that launched this daemon. It gets a copy of the lines until
    /// <see cref="DetachFromLauncher"/>.
    /// </param>
    public LogSink(ServerOptions options, Stream? launcher = null)
        : this(options.LogFile.Length > 0 ? options.ResolvePath(options.LogFile) : null, TimeProvider.System, launcher,
            SystemLog.Open(options.Syslog))
    {
    }

    public LogSink(string? path, TimeProvider clock, Stream? launcher = null, SystemLog? system = null)
    {
        _syslog = system;
        _launcher = launcher;
        _path = path;
        _clock = clock;
        if (path is null)
            _output = Console.OpenStandardOutput();
        else
            OpenFile(path).Dispose(); // fail at startup if the file is not writable

        _thread = new Thread(Run) { Name = "log", IsBackground = true };
        _thread.Start();
    }

    /// <summary>
    /// Checks the log file's path. The check does not create the file, because the file would then belong to the user
    /// who ran the check.
    /// </summary>
    /// <exception cref="ConfigurationException">The path is a directory, or its directory is missing.</exception>
    public static void Check(ServerOptions options)
    {
        if (options.LogFile.Length == 0)
            return;
        string path = options.ResolvePath(options.LogFile);
        if (Directory.Exists(path) || !Directory.Exists(Path.GetDirectoryName(path)))
        {
            string directive = $"logfile {options.LogFile}";
            throw new ConfigurationException("the configuration", 0, directive, $"Can't open the log file {path}");
        }
    }

    /// <summary>The letter after the process id: M for a leader, S for a follower, C before either.</summary>
    public char Role { get; set; } = 'C';

    public void Write(LogVerbosity verbosity, string message)
    {
        DateTimeOffset now = _clock.GetLocalNow();
        _syslog?.Write(now, verbosity, message);
        string time = now.ToString("dd MMM yyyy HH:mm:ss.fff", CultureInfo.InvariantCulture);
        byte[] line = Encoding.UTF8.GetBytes($"{Environment.ProcessId}:{Role} {time} {Letter(verbosity)} {message}\n");
        try
        {
            if (_lines.Count < MaxQueuedLines) // else it is dropped, because logging must not block
                _lines.Add(line);
        }
        catch (InvalidOperationException)
        {
            // The sink was disposed: the process is exiting.
        }
    }

    /// <summary>Tells the launching process that startup has finished, and stops copying lines to it.</summary>
    public void DetachFromLauncher() => _lines.Add(StartupFinished);

    /// <summary>Flushes the queued lines, waiting at most a second.</summary>
    public void Dispose()
    {
        _lines.CompleteAdding();
        if (_thread.Join(FlushTimeout))
            _output?.Dispose();
        _syslog?.Dispose();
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
                // A full disk or a closed terminal must not stop the server, and there is nowhere to report it.
            }
        }
    }

    private void WriteLine(byte[] line)
    {
        if (line == StartupFinished)
        {
            Stream? starter = _launcher;
            _launcher = null;
            starter?.WriteByte(StartedMark);
            starter?.Dispose();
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

        _launcher?.Write(line);
    }

    /// <summary>Also restricts a file that another program has created, as packages and logrotate do.</summary>
    private static FileStream OpenFile(string path)
    {
        FileStream file =
            PrivateFile.Open(path, FileMode.Append, FileAccess.Write, FileShare.ReadWrite | FileShare.Delete);

        // A device or a pipe must keep its mode, and so must whatever a link such as /dev/stdout leads to.
        if (file.SafeFileHandle.Type == FileHandleType.RegularFile && new FileInfo(path).LinkTarget is null)
            PrivateFile.Restrict(path);

        return file;
    }

    private static char Letter(LogVerbosity verbosity) => verbosity switch
    {
        LogVerbosity.Debug => '.',
        LogVerbosity.Verbose => '-',
        LogVerbosity.Notice => '*',
        _ => '#',
    };
}
