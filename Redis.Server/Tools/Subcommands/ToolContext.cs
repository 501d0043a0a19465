using System.Runtime.InteropServices;
using Raft.Storage;

namespace Redis.Server.Tools.Subcommands;

/// <summary>
/// The environment of the executable's command-line subcommands (such as <c>log</c>). It also finds and runs a
/// subcommand by name.
/// </summary>
/// <param name="Modules">The modules of this build.</param>
/// <param name="Subcommands">The subcommands of this build.</param>
/// <param name="CreateIsolatedNode">Creates a server node that has no network connections.</param>
/// <param name="SnapshotCheck">Finds out whether a snapshot loads.</param>
/// <param name="Input">Standard input.</param>
/// <param name="Output">Standard output.</param>
internal sealed record ToolContext(IReadOnlyList<ServerModule> Modules, List<Subcommand> Subcommands,
    Func<ServerOptions, IIsolatedNode> CreateIsolatedNode, SnapshotCheck SnapshotCheck, TextReader Input,
    TextWriter Output)
{
    /// <summary>Stops a subcommand that runs in <see cref="RunUntilSignal"/>, as a signal does.</summary>
    public CancellationToken Stop { get; init; }

    /// <summary>Standard error, for progress and retries. Any thread may write to it.</summary>
    public TextWriter Error { get; init; } = TextWriter.Null;

    /// <summary>Whether a person reads <see cref="Output"/>, rather than a program.</summary>
    public bool IsTerminal { get; init; }

    /// <summary>The file system through which a data directory is changed.</summary>
    public IDisk Disk { get; init; } = new PosixDisk();

    /// <summary>Null unless standard error is a terminal.</summary>
    public ProgressLine? Progress { get; init; }

    /// <summary>Runs the subcommand with this name and returns its exit code.</summary>
    /// <exception cref="ConfigurationException">There is no such subcommand, or an argument is invalid.</exception>
    public int Run(string name, IReadOnlyList<string> arguments) => SubcommandSyntax.Run(
        Subcommands.Find(subcommand => subcommand.Name == name)
            ?? throw new ConfigurationException("the command line", 0, name, "this build has no such subcommand"),
        arguments, this);

    /// <summary>Runs work that SIGINT or SIGTERM cancels. A second signal ends the process at once.</summary>
    public int RunUntilSignal(Func<CancellationToken, int> work)
    {
        int signals = 0;
        using CancellationTokenSource stop = CancellationTokenSource.CreateLinkedTokenSource(Stop);
        using PosixSignalRegistration interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, OnSignal);
        using PosixSignalRegistration terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, OnSignal);
        return work(stop.Token);

        void OnSignal(PosixSignalContext context)
        {
            bool isFirst = Interlocked.Increment(ref signals) == 1;
            context.Cancel |= isFirst; // suppresses the signal's default action, which ends the process
            stop.Cancel();
        }
    }

    /// <summary>Runs short work that not even a second signal, or the loss of the terminal, may end half-way.</summary>
    public static T RunToEnd<T>(Func<T> work)
    {
        using PosixSignalRegistration interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, Ignore);
        using PosixSignalRegistration terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, Ignore);
        using PosixSignalRegistration hangUp = PosixSignalRegistration.Create(PosixSignal.SIGHUP, Ignore);
        return work();

        static void Ignore(PosixSignalContext context) => context.Cancel = true;
    }

    /// <summary>Writes a line and flushes it, so that progress is visible through a pipe.</summary>
    public void Report(string line)
    {
        Progress?.Clear();
        Output.WriteLine(line);
        Output.Flush();
    }
}
