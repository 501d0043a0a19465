using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Text;
using Microsoft.Win32.SafeHandles;
using Redis.Server.Tools;

namespace Redis.Server;

/// <summary>
/// daemonize: the node is a second process without a terminal. The first one ends when clients can connect, so that a
/// script may go on with redis-cli; if the node does not start, it says why and has the node's exit code. The runtime
/// cannot fork, so the second process reads the configuration again.
/// </summary>
internal static partial class Daemon
{
    /// <summary>Where Redis writes the process id of a daemon that has no pidfile option.</summary>
    public const string DefaultPidFile = "/var/run/redis.pid";

    /// <summary>Set in the environment of the second process.</summary>
    private const string Variable = "REDIS_RAFT_DAEMON";

    /// <summary>Whether this process is the second one.</summary>
    public static bool IsThis => Environment.GetEnvironmentVariable(Variable) is { Length: > 0 };

    /// <summary>
    /// Whether this process is to start another one. Not if a supervisor waits for this one: systemd, as in Redis, or
    /// local-cluster.
    /// </summary>
    public static bool IsWanted(ServerOptions options) => options.Daemonize
        && new[] { Variable, ServiceNotification.SocketVariable, LocalNode.StopWithParent }
            .All(name => string.IsNullOrEmpty(Environment.GetEnvironmentVariable(name)));

    /// <summary>Starts the node and answers the exit code of this process.</summary>
    /// <param name="arguments">Those of this process.</param>
    /// <param name="standardInput">What it read there.</param>
    /// <param name="errors">Where to say why the node did not start.</param>
    /// <exception cref="ConfigurationException">An argument cannot be handed over.</exception>
    public static int Launch(IReadOnlyList<string> arguments, string standardInput, TextWriter errors)
    {
        if (arguments.Any(ByteText.HasBytes))
        {
            throw new ConfigurationException("the command line", 0, "daemonize yes",
                "an argument is not UTF-8: write it to the configuration file");
        }

        IReadOnlyList<string> program = LocalClusterPlan.ThisProgram();
        ProcessStartInfo start = new(program[0], [.. program.Skip(1), .. arguments])
        {
            // The runtime keeps copies of the three for good, so they must not be this process's own.
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        start.Environment[Variable] = "1";
        using Process process = Process.Start(start)!;
        using (Stream input = process.StandardInput.BaseStream)
            input.Write(ByteText.Bytes(standardInput));
        using MemoryStream log = new();
        Stream output = process.StandardOutput.BaseStream;
        for (int said = output.ReadByte(); said >= 0; said = output.ReadByte())
        {
            if (said == LogSink.StartedMark)
                return ExitCode.Success;
            log.WriteByte((byte)said);
        }

        process.WaitForExit();
        errors.Write(Encoding.UTF8.GetString(log.ToArray()) + process.StandardError.ReadToEnd());
        return process.ExitCode;
    }

    /// <summary>
    /// In the second process: leaves the terminal, and answers the stream to the first one, which wants to see log lines
    /// until <see cref="LogSink.LeaveStarter"/>. Null in any other process.
    /// </summary>
    public static Stream? Detach()
    {
        if (!IsThis)
            return null;
        Stream starter = Console.OpenStandardOutput();
        _ = NewSession();
        using SafeFileHandle nothing =
            File.OpenHandle("/dev/null", FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite);
        for (int standard = 0; standard <= 2; standard++)
            _ = Duplicate(nothing, standard);
        return starter;
    }

    [LibraryImport("libc", EntryPoint = "setsid")]
    private static partial int NewSession();

    [LibraryImport("libc", EntryPoint = "dup2")]
    private static partial int Duplicate(SafeFileHandle from, int to);
}
