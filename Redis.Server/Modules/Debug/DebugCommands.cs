using System.Globalization;
using System.Text;
using Microsoft.Extensions.Logging;
using static Redis.Server.Frontend.Requests.LocalReplies;

namespace Redis.Server.Modules.Debugging;

/// <summary>
/// Implements DEBUG. It requires enable-debug-command, unless it is called through RAFT.DEBUG EXEC. Replicas must not
/// diverge, so a subcommand that changes data is either replicated through the log or refused.
/// </summary>
internal sealed class DebugCommands
{
    private const CommandFlags Flags = CommandFlags.Admin | CommandFlags.NoScript | CommandFlags.Loading |
        CommandFlags.Stale;

    private const string NoCrashes = "stop or restart the process from outside";
    private const string NoClusterBus = "nodes do not talk over Redis Cluster's bus";
    private const string NoAllocator = "memory is the .NET runtime's, not jemalloc's";

    // The iterations of STRINGMATCH-TEST. Redis runs ten million, which would block all other clients for seconds.
    private const int RandomMatches = 100_000;

    private static readonly byte[] Accepted = "OK"u8.ToArray();

    // These subcommands use the data, so they must see every acknowledged write.
    private static readonly HashSet<string> DataSubcommands = new(StringComparer.OrdinalIgnoreCase)
    {
        "digest", "digest-value", "htstats", "htstats-key", "listpack", "loadaof", "object", "populate", "quicklist",
        "reload", "sdslen",
    };

    private readonly Dictionary<string, Subcommand> _subcommands;
    private readonly ModuleContext _node;

    public DebugCommands(ModuleContext node)
    {
        _node = node;
        _subcommands = CreateTable(new DebugValues(node.Options, node.Engine.Databases, node.Group));
    }

    /// <summary>The numbers are the fewest and the most arguments, counting DEBUG and the subcommand.</summary>
    private Dictionary<string, Subcommand> CreateTable(DebugValues values) => new(StringComparer.OrdinalIgnoreCase)
    {
        ["help"] = new(2, 2, Immediate((_, _, reply) => HelpReply.Write(reply, "DEBUG"))),
        ["change-repl-id"] = Refused("a Raft log has no replication id to change"),
        ["config-rewrite-force-all"] = new(2, 2, Immediate(RewriteAll)),
        ["aof-flush-sleep"] = Refused("there is no append-only file"),
        ["assert"] = Refused(NoCrashes),
        ["client-eviction"] = Refused("clients are not kept in pools by their size"),
        ["clusterlink"] = Refused(NoClusterBus),
        ["crash-and-recover"] = Refused(NoCrashes),
        ["drop-cluster-packet-filter"] = Refused(NoClusterBus),
        ["jmap"] = Refused("this server has no such feature"),
        ["leak"] = Refused("it harms the server"),
        ["mallctl"] = Refused(NoAllocator),
        ["mallctl-str"] = Refused(NoAllocator),
        ["oom"] = Refused(NoCrashes),
        ["panic"] = Refused(NoCrashes),
        ["restart"] = Refused(NoCrashes),
        ["segfault"] = Refused(NoCrashes),
        ["replicate"] = Refused("sending a command to only some nodes would make them diverge"),
        ["digest"] = new(2, 2, Immediate(values.Digest)),
        ["digest-value"] = new(2, int.MaxValue, Immediate(DebugValues.DigestValue)),
        ["error"] = new(3, 3, Immediate((_, args, reply) => reply.Error(args[2]))),
        ["log"] = new(3, 3, Immediate(Log)),
        ["htstats"] = new(3, 3, Immediate(values.TableStatistics)),
        ["htstats-key"] = new(3, 3, Immediate(DebugValues.TableStatisticsOfKey)),
        ["listpack"] = new(3, 3, Immediate(DebugValues.ListPack)),
        ["loadaof"] = new(2, 2, Immediate(Reload)),
        ["object"] = new(3, 3, Immediate(values.Object)),
        ["pause-cron"] = new(3, 3, Immediate(Ignore)),
        ["populate"] = new(3, 5,
            (client, args, reply) => DebugPopulate.Run(_node.Group, _node.Proposer, client, args, reply)),
        ["protocol"] = new(3, 3, Immediate(DebugProtocol.Run)),
        ["quicklist"] = new(3, 4, Immediate(DebugValues.QuickList)),
        ["quicklist-packed-threshold"] = new(3, 3, Immediate(PackedThreshold)),
        ["reload"] = new(2, 5, Immediate(Reload)),
        ["replybuffer"] = new(4, 4, Immediate(Ignore)),
        ["sdslen"] = new(3, 3, Immediate(DebugValues.StringLength)),
        ["set-active-expire"] = new(3, 3, Switch((options, isOn) => options with { ExpiresActively = isOn })),
        ["set-disable-deny-scripts"] = new(3, 3, Switch((options, isOn) => options with { ScriptsMayBlock = isOn })),
        ["set-skip-checksum-validation"] = new(3, 3,
            Switch((options, isOn) => options with { IgnoresChecksums = isOn })),
        ["sleep"] = new(3, 3, Immediate(Sleep)),
        ["stringmatch-len"] = new(4, 4, Immediate((_, args, reply) => reply.Integer(Glob.Matches(args[2], args[3])))),
        ["stringmatch-test"] = new(2, 2, Immediate(MatchAtRandom)),
        ["structsize"] = new(2, 2, Immediate((_, _, reply) => reply.SimpleString("bits:64"u8))),
    };

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new LocalCommand<DebugCommands>("debug", -2, Flags, AclCategories.None, self => self.Run)
        {
            Refusal = self => self.RefusalOf,
            MayChangeCluster = true,
            NeedsAllWritesIf = static args => DataSubcommands.Contains(Encoding.Latin1.GetString(args[1])),
            WaitsAtFollowers = true,
        },
    ];

    /// <summary>Runs a subcommand without checking enable-debug-command.</summary>
    public LocalResult Run(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        if (_subcommands.TryGetValue(Encoding.Latin1.GetString(args[1]), out Subcommand? found)
            && args.Count >= found.MinArguments && args.Count <= found.MaxArguments)
        {
            return found.Run(client, args, reply);
        }

        reply.Error("ERR unknown subcommand or wrong number of arguments for '"u8, args[1], "'. Try DEBUG HELP."u8);
        return LocalResult.Replied;
    }

    /// <summary>RedisRaft refuses DEBUG too, and programs that were written for it match these first words.</summary>
    private string? RefusalOf(ClientConnection client) =>
        client.IsAllowedBy(_node.Options.Debug.Access)
            ? null
            : "ERR not supported by RedisRaft: DEBUG needs enable-debug-command yes or local, in the configuration file";

    /// <summary>Creates the handler of a subcommand that turns a setting on (1) or off (0).</summary>
    private LocalHandler Switch(
        Func<DataOptions, bool, DataOptions> change) => Immediate((client, args, reply) =>
    {
        // As with atoi in Redis, anything that is not a number counts as 0.
        bool isOn = Numbers.TryParseInteger(args[2], out long value) && value != 0;
        ChangeDataOptions(reply, options => change(options, isOn));
    });

    private static Subcommand Refused(string reason) =>
        new(2, int.MaxValue, Immediate((_, _, reply) => reply.Error($"ERR not supported: {reason}")));

    /// <summary>Replies OK and does nothing, for subcommands that have no meaning here.</summary>
    private static void Ignore(ClientConnection client, CommandArgs args, RespWriter reply) =>
        reply.SimpleString(Accepted);

    private void Log(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        _node.Loggers.CreateLogger<DebugCommands>().LogWarning("DEBUG LOG: {Message}",
            Encoding.UTF8.GetString(args[2]));
        reply.Ok();
    }

    /// <summary>STRINGMATCH-TEST: fuzzes the glob matcher with random patterns.</summary>
    private static void MatchAtRandom(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        const int half = 32;
        Span<byte> bytes = stackalloc byte[2 * half];
        for (int i = 0; i < RandomMatches; i++)
        {
            Random.Shared.NextBytes(bytes);
            int patternLength = Random.Shared.Next(half);
            int textLength = Random.Shared.Next(half);
            Glob.Matches(bytes[..patternLength], bytes.Slice(half, textLength));
        }

        reply.SimpleString("Apparently Redis did not crash: test passed"u8);
    }

    private static void Sleep(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        // As with strtod in Redis, anything that is not a number counts as 0.
        if (double.TryParse(Encoding.Latin1.GetString(args[2]), NumberStyles.Float, CultureInfo.InvariantCulture,
            out double seconds) && seconds > 0)
        {
            Platform.Sleep(TimeSpan.FromSeconds(Math.Min(seconds, int.MaxValue / 1000)));
        }

        reply.Ok();
    }

    private void PackedThreshold(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        // The limit is 4 GiB minus 1 MiB, as in Redis. A size of 0 restores the default.
        if (MemorySize.TryParse(Encoding.Latin1.GetString(args[2]), out long bytes) && bytes <= (4L << 30) - (1 << 20))
        {
            long threshold = bytes == 0 ? new DataOptions().QuickListPackedThreshold : bytes;
            ChangeDataOptions(reply, options => options with { QuickListPackedThreshold = threshold });
        }
        else
        {
            reply.Error("ERR argument must be a memory value bigger than 1 and smaller than 4gb"u8);
        }
    }

    private void RewriteAll(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        ServerOptions options = _node.Options;
        string? refusal =
            ConfiguredUsers.Rewrite(_node.Users, options, _node.Group.IsReplayingLog, writesDefaults: true);
        if (refusal is not null)
        {
            reply.Error(refusal);
        }
        else
        {
            // No option has changed, but the saved values are replicated too.
            _node.Control.ShareOptions([], isAwaited: false, static _ => { });
            reply.Ok();
        }
    }

    /// <summary>Changes a setting that affects the data. A log entry carries it to all nodes.</summary>
    private void ChangeDataOptions(RespWriter reply, Func<DataOptions, DataOptions> change)
    {
        _node.Control.OverrideDataOptions(change);
        reply.Ok();
    }

    private void Reload(ClientConnection client, CommandArgs args, RespWriter reply)
    {
        bool savesFirst = true;
        for (int i = 2; i < args.Count; i++)
        {
            savesFirst &= !args.Is(i, "nosave"u8);
            if (!(args.Is(i, "merge"u8) || args.Is(i, "noflush"u8) || args.Is(i, "nosave"u8)))
            {
                reply.Error("ERR DEBUG RELOAD only supports the MERGE, NOFLUSH and NOSAVE options."u8);
                return;
            }
        }

        if (!savesFirst)
        {
            reply.Error("ERR not supported: only this node would have the data of the older file"u8);
        }
        else if (_node.Group.RefusalFor(Need.Member) is { } notRunning)
        {
            reply.Raw(notRunning);
        }
        else if (_node.Control.Snapshots.IsInProgress)
        {
            reply.Error("ERR Background save already in progress"u8);
        }
        else if (DataReplacement.Of(_node.Engine).Copy is not null)
        {
            reply.Error("ERR the cluster is copying the data of a Redis"u8);
        }
        else
        {
            _node.Control.ReloadData();
            reply.Ok();
        }
    }

    private sealed record Subcommand(int MinArguments, int MaxArguments, LocalHandler Run);
}
