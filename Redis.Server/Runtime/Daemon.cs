using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Text;
using Microsoft.Win32.SafeHandles;
using Redis.Server.Tools;

namespace Redis.Server.Runtime;

/// <summary>
/// Implements the daemonize option. The runtime cannot fork, so a launcher starts a detached child that reads the
/// configuration again. The launcher exits once clients can connect, so that a script can continue with redis-cli. If
/// the node fails to start, the launcher prints the child's log and exits with the child's exit code.
/// </summary>
internal static partial class Daemon
{
    /// <summary>Redis's pid file for a daemon without the pidfile option.</summary>
    public const string DefaultPidFile = "/var/run/redis.pid";

    /// <summary>The environment variable that marks the child.</summary>
    private const string ChildVariable = "REDIS_RAFT_DAEMON";

    /// <summary>Whether this process is the detached child.</summary>
    public static bool IsChildProcess => Environment.GetEnvironmentVariable(ChildVariable) is { Length: > 0 };

    /// <summary>
    /// Whether this process must launch a child. No child is launched under a supervisor that waits for this process to
    /// exit: systemd (as in Redis) or <c>local-cluster</c>.
    /// </summary>
    public static bool ShouldLaunch(ServerOptions options) => options.Daemonize
        && new[] { ChildVariable, ServiceNotification.SocketVariable, LocalNode.StopWithParentVariable }
            .All(name => string.IsNullOrEmpty(Environment.GetEnvironmentVariable(name)));

    /// <summary>Starts the child, and returns the launcher's exit code.</summary>
    /// <param name="arguments">The launcher's arguments.</param>
    /// <param name="standardInput">The configuration that the launcher read from standard input.</param>
    /// <param name="errors">Receives the reason for a failed start.</param>
    /// <exception cref="ConfigurationException">An argument cannot be passed to the child.</exception>
    public static int Launch(IReadOnlyList<string> arguments, string standardInput, TextWriter errors)
    {
        if (arguments.Any(ByteText.HasEscapedBytes))
        {
            throw new ConfigurationException("the command line", 0, "daemonize yes",
                "an argument is not UTF-8: write it to the configuration file");
        }

        IReadOnlyList<string> program = LocalClusterPlan.CurrentProcessCommand();
        ProcessStartInfo start = new(program[0], [.. program.Skip(1), .. arguments])
        {
            StartDetached = true,

            // The child must not inherit the launcher's standard streams: its runtime would keep duplicates of them
            // open even after the child has detached.
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        start.Environment[ChildVariable] = "1";
        using Process process = Process.Start(start)!;
        using (Stream input = process.StandardInput.BaseStream)
            input.Write(ByteText.Encode(standardInput));
        // The child writes its log to standard output, followed by StartedMark once it has started. If the output ends
        // without that byte, the child has failed.
        using MemoryStream log = new();
        Stream output = process.StandardOutput.BaseStream;
        for (int next = output.ReadByte(); next >= 0; next = output.ReadByte())
        {
            if (next == LogSink.StartedMark)
                return ExitCode.Success;
            log.WriteByte((byte)next);
        }

        process.WaitForExit();
        errors.Write(Encoding.UTF8.GetString(log.ToArray()) + process.StandardError.ReadToEnd());
        return process.ExitCode;
    }

    /// <summary>
    /// In the child: discards the standard streams, and returns the stream on which the launcher reads log lines
    /// until <see cref="LogSink.DetachFromLauncher"/>. Null in any other process.
    /// </summary>
    public static Stream? Detach()
    {
        if (!IsChildProcess)
            return null;

        // The console's own stream would follow its descriptor to /dev/null.
        using SafeFileHandle output = Console.OpenStandardOutputHandle();
        FileStream launcher = new(Duplicate(output), FileAccess.Write, bufferSize: 0);
        using SafeFileHandle devNull = File.OpenNullHandle();
        // Point the descriptors of standard input, output and error at /dev/null.
        for (int standard = 0; standard <= 2; standard++)
            _ = Duplicate(devNull, standard);
        return launcher;
    }

    [LibraryImport("libc", EntryPoint = "dup")]
    private static partial SafeFileHandle Duplicate(SafeFileHandle from);

    [LibraryImport("libc", EntryPoint = "dup2")]
    private static partial int Duplicate(SafeFileHandle from, int to);
}
