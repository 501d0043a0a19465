using System.Globalization;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Raft.Storage;
using Redis.Server.Engine.Scripting.Lua;
using Redis.Server.Modules.Backups;
using Redis.Server.Modules.Sharding;
using Redis.Server.Tools;

namespace Redis.Server;

/// <summary>Looks at the first argument and starts what it names.</summary>
internal static class Program
{
    private const string InlineSockets = "DOTNET_SYSTEM_NET_SOCKETS_INLINE_COMPLETIONS";

    public static async Task<int> Main(string[] args)
    {
        // What the runtime serves (TLS, and everything where there is no SocketLoop) goes on on the thread that saw the
        // socket become ready, instead of hopping to the thread pool. It reads both once, when the first socket is used.
        SetUnlessGiven(InlineSockets, "1");
        SetUnlessGiven(SocketLoop.CountVariable, SocketLoop.DefaultCount.ToString(CultureInfo.InvariantCulture));
        LuaLibrary.UseEmbedded();
        try
        {
            return await RunAsync(ArgumentBytes.Restore(args)).ConfigureAwait(false);
        }
        catch (ConfigurationException e)
        {
            await Console.Error.WriteLineAsync(e.Report).ConfigureAwait(false);
            return ExitCode.BadOptions;
        }
    }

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
                OptionHelp.Write(ModuleList.All, Console.Out);
                return ExitCode.Success;
            case var _ when SubcommandHelp.Find(args) is { } help:
                Console.WriteLine(help);
                return ExitCode.Success;
            case ["--check-config", .. string[] rest]:
                Refusals refusals = new();
                ServerOptions given = CommandLine.Parse(ModuleList.All, rest, StandardInput, refusals);
                refusals.Try(() => LogSink.Check(given));
                refusals.Try(() => Node.Check(given));
                refusals.ThrowIfAny();
                Console.WriteLine("The configuration is valid.");
                return ExitCode.Success;
            case ["local-cluster", .. string[] rest]:
                return LocalCluster.Run(rest, Console.Out);
            case ["status", .. string[] rest]:
                return ClusterStatus.Run(rest, Console.Out);
            case ["reshard" or "rebalance", .. string[] rest]:
                return Reshard.Run(args[0], rest, Console.Out);
            case ["backup" or "restore", .. string[] rest]:
                return BackupTool.Run(args[0], rest, Console.Out);
            case ["recover", .. string[] rest]:
                return await Recovery.RunAsync(rest,
                    options => Node.CreateIsolated(options, NullLoggerFactory.Instance), Console.In,
                    Console.Out).ConfigureAwait(false);
            case ["log", .. string[] rest]:
                return LogCommand.Run(rest, Console.Out);
            default:
                using (EarlyStop stop = new())
                    return await RunNodeAsync(args, stop).ConfigureAwait(false);
        }
    }

    private static Task<int> RunNodeAsync(string[] args, EarlyStop stop)
    {
        WrittenTextReader input = StandardInput;
        ServerOptions options = CommandLine.Parse(ModuleList.All, args, input);
        HeapShare.Apply(options, HeapShare.Limit);
        foreach (ServerModule module in options.Modules)
            module.OnOptionsLoaded(options);

        ChosenHost.Apply(options, Environment.GetEnvironmentVariable(ChosenHost.Variable));
        if (!Daemon.IsWanted(options))
            return new NodeProcess(options, CreateNode, stop).RunAsync();

        stop.Dispose(); // who starts a node and is stopped has not started it
        return Task.FromResult(Daemon.Launch(args, input.Text, Console.Error));
    }

    private static WrittenTextReader StandardInput => new("standard input", Console.OpenStandardInput);

    private static Node CreateNode(ServerOptions options, ILoggerFactory loggers, LogSink sink) =>
        new(options, loggers, sink);
}
