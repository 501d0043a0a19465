using System.Globalization;
using Microsoft.Extensions.Logging;
using Redis.Server.Engine.Scripting.Lua;
using Redis.Server.Runtime;
using Redis.Server.Tools;
using Redis.Server.Tools.Log;
using Redis.Server.Tools.Proxy;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server;

/// <summary>The entry point: runs a subcommand if the first argument names one, and otherwise a node.</summary>
internal static class Program
{
    private const string InlineSockets = "DOTNET_SYSTEM_NET_SOCKETS_INLINE_COMPLETIONS";

    /// <summary>The built-in subcommands, followed by those of the modules.</summary>
    private static List<Subcommand> Subcommands =>
    [
        LocalCluster.Subcommand, ProxyCommand.Subcommand, ClusterStatus.Subcommand, Recovery.Subcommand,
        LogCommand.Subcommand, SkipCommand.Subcommand,
        .. ModuleList.All.OfType<ISubcommandSource>().SelectMany(module => module.Subcommands),
    ];

    public static async Task<int> Main(string[] args)
    {
        ProcessArguments.HideSecrets();

        // Complete the runtime's socket operations inline on its event threads instead of on the thread pool. The
        // runtime reads both variables once, when the first socket is used.
        SetUnlessGiven(InlineSockets, "1");
        SetUnlessGiven(SocketLoop.CountVariable, SocketLoop.DefaultCount.ToString(CultureInfo.InvariantCulture));
        LuaLibrary.UseEmbedded();
        try
        {
            // Use the arguments' original bytes, where the system provides them.
            return await RunAsync(ProcessArguments.Restore(args)).ConfigureAwait(false);
        }
        catch (ConfigurationException e)
        {
            await Console.Error.WriteLineAsync(e.Report).ConfigureAwait(false);
            return ExitCode.BadOptions;
        }
    }

    /// <summary>The context in which subcommands run.</summary>
    internal static ToolContext Tools(TextReader input, TextWriter output) =>
        new(ModuleList.All, Subcommands, static options => new IsolatedNode(options),
            new SnapshotCheck(Node.CreateEmptyState, IsInNode: false), input, output);

    private static void SetUnlessGiven(string variable, string value)
    {
        if (Environment.GetEnvironmentVariable(variable) is null)
            Environment.SetEnvironmentVariable(variable, value);
    }

    private static async Task<int> RunAsync(string[] args)
    {
        switch (args)
        {
            case ["--version" or "-v", ..]:
                Console.WriteLine($"Redis on Raft server v={ServerVersion.Text} sha={ServerVersion.GitSha1} redis={RedisVersion.Text} runtime={Environment.Version}");
                return ExitCode.Success;
            case ["--help" or "-h", ..]:
                OptionHelp.Write(ModuleList.All, Subcommands.Select(one => (one.Name, one.Summary)),
                    listsAll: args is [_, "all" or "--all", ..], Console.Out);
                return ExitCode.Success;
            case ["--check-config", .. string[] rest]:
                ConfigurationErrors errors = new();
                ServerOptions given = CommandLine.Parse(ModuleList.All, rest, StandardInput, errors);
                errors.Try(() => LogSink.Check(given));
                errors.Try(() => Node.Check(given));
                errors.ThrowIfAny();
                foreach (string note in UpgradeNotes.Of(given))
                    await Console.Error.WriteLineAsync($"Note: {note}").ConfigureAwait(false);

                Console.WriteLine("The configuration is valid.");
                return ExitCode.Success;
            case [var name, .. string[] rest] when !name.StartsWith('-')
                && Subcommands.Exists(subcommand => subcommand.Name == name):
                ContainerHeap.Enlarge(); // recover and restore need as much memory as a node
                ToolContext tools = Tools(Console.In, Console.Out) with
                {
                    Error = Console.Error,
                    IsTerminal = !Console.IsOutputRedirected,
                    Progress = Console.IsErrorRedirected ? null : new ProgressLine(Console.Error),
                };
                return tools.Run(name, rest);
            case [var word, ..] when MistypedSubcommand.Find(word, Subcommands.Select(one => one.Name)) is { } mistake:
                throw mistake;
            default:
                return await RunNodeAsync(args, StandardInput).ConfigureAwait(false);
        }
    }

    private static async Task<int> RunNodeAsync(string[] args, LazyTextReader input)
    {
        using EarlyStop stop = new();
        ServerOptions options = CommandLine.Parse(ModuleList.All, args, input);

        // A re-executed process could not read a configuration from standard input a second time.
        ContainerHeap.Apply(options, ModuleList.All, mayReexecute: input.Text.Length == 0);
        foreach (ServerModule module in ModuleList.All)
            module.OnOptionsLoaded(options);

        ContainerHostName.Apply(options, Environment.GetEnvironmentVariable(ContainerHostName.Variable));
        if (Daemon.ShouldLaunch(options))
        {
            // EarlyStop exits with 0 on SIGTERM, but a killed launcher must not report that the daemon has started.
            stop.Dispose();
            return Daemon.Launch(args, input.Text, Console.Error);
        }

        NodeProcess process = new(options, CreateNode, stop) { MayReexecute = input.Text.Length == 0 };
        int exitCode = await process.RunAsync().ConfigureAwait(false);
        if (exitCode != ExitCode.Success || !process.MustRestart)
            return exitCode;

        // The node has set its damaged files aside, and must start anew to rejoin the cluster. The options are parsed
        // again, because the old options object still has the old node's change handlers. Standard input can be read
        // only once, so its saved text is replayed.
        LazyTextReader replayedInput = new("standard input", () => new MemoryStream(ByteText.Encode(input.Text)));
        return await RunNodeAsync(args, replayedInput).ConfigureAwait(false);
    }

    private static LazyTextReader StandardInput => new("standard input", Console.OpenStandardInput);

    private static Node CreateNode(ServerOptions options, ILoggerFactory loggers, LogSink sink) =>
        new(options, loggers, sink);
}
