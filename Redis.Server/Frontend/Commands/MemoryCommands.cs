using System.Text;
using Redis.Server.Frontend.Info;
using Local = Redis.Server.Frontend.Requests.LocalCommand<Redis.Server.Frontend.Commands.MemoryCommands>;

namespace Redis.Server.Frontend.Commands;

/// <summary>MEMORY: how this node's memory is used.</summary>
internal sealed class MemoryCommands(Databases databases, Scripts scripts, MemoryInfo memoryInfo)
{
    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("memory", -2, CommandFlags.None, AclCategories.None,
        [
            new Local("doctor", 2, CommandFlags.None, AclCategories.None, self => self.Doctor)
            { AllowsPipelining = true },
            HelpSubcommand.Create("MEMORY"),
            new Local("malloc-stats", 2, CommandFlags.None, AclCategories.None,
                _ => (_, reply) => reply.BulkString("Stats not supported for the current allocator"u8))
            { AllowsPipelining = true },
            new Local("purge", 2, CommandFlags.None, AclCategories.None, _ => Purge),
            new Local("stats", 2, CommandFlags.None, AclCategories.None, self => self.Stats)
            { AllowsPipelining = true, WaitsAtFollowers = true },
            new Command("usage", -3, CommandFlags.ReadOnly, AclCategories.None, Usage, Keys.At(2, KeyFlags.ReadOnly))
            { Traits = CommandTraits.NodeLocalReply },
        ]),
    ];

    /// <summary>USAGE key [SAMPLES count]. Values track their own size, so SAMPLES is ignored.</summary>
    private static void Usage(CommandContext context, CommandArgs args)
    {
        for (int i = 3; i < args.Count; i += 2)
        {
            if (!args.Is(i, "samples"u8) || i + 1 == args.Count)
            {
                context.Reply.Error(Errors.Syntax);
                return;
            }

            if (!context.TryInteger(args[i + 1], out long samples))
                return;

            if (samples < 0)
            {
                context.Reply.Error(Errors.Syntax);
                return;
            }
        }

        // In the oldest logs, each node runs a script's call itself, and the script may have stored the result. Later
        // logs have the leader's reply, so the members may differ in the size that they report.
        if (context.Keyspace.Peek(args[2]).IsNone)
            context.Reply.Null();
        else if (context.Version < GroupVersion.AgreedLocalReplies)
            context.Reply.Integer(context.Keyspace.NominalMemoryOf(args[2]));
        else
            context.Reply.Integer(context.Keyspace.MemoryOf(args[2]));
    }

    private static void Purge(CommandArgs args, RespWriter reply)
    {
        // Collect garbage on a pool thread, so that the reply does not wait for the collection.
        Platform.Queue(
            static generation => GC.Collect(generation, GCCollectionMode.Aggressive, blocking: true, compacting: true),
            GC.MaxGeneration);
        reply.Ok();
    }

    private void Stats(CommandArgs args, RespWriter reply)
    {
        MemoryUsage memory = memoryInfo.Measure();
        Keyspace[] used = [.. databases.Used.ToArray().Where(static keyspace => keyspace.Count > 0)];

        // 35 fields are always written, including those of WriteHeap. Redis fields that do not apply here are 0.
        reply.MapHeader(35 + used.Length + (memory.StoredReplyBytes > 0 ? 1 : 0));
        WriteInteger(reply, "peak.allocated", memory.Peak);
        WriteInteger(reply, "total.allocated", memory.Used);
        WriteInteger(reply, "startup.allocated", 0);
        WriteInteger(reply, "replication.backlog", memory.LogCache);
        WriteInteger(reply, "replica.fullsync.buffer", 0);
        WriteInteger(reply, "clients.slaves", 0);
        WriteInteger(reply, "clients.normal", memory.Clients);
        WriteInteger(reply, "clients.normal.shared", 0);
        WriteInteger(reply, "clients.normal.unshared", memory.Clients);
        WriteInteger(reply, "cluster.links", 0);
        WriteInteger(reply, "aof.buffer", 0);
        WriteInteger(reply, "lua.caches", memory.CachedScripts);
        WriteInteger(reply, "functions.caches", memory.Functions);
        WriteInteger(reply, "script.VMs", scripts.EngineBytes);

        // The replies kept for retries of idempotent requests (RAFT.ONCE).
        if (memory.StoredReplyBytes > 0)
            WriteInteger(reply, "once.answers", memory.StoredReplyBytes);

        foreach (Keyspace keyspace in used)
        {
            reply.BulkString($"db.{keyspace.Number}");
            reply.MapHeader(3);
            WriteInteger(reply, "overhead.hashtable.main", keyspace.TableBytes);
            WriteInteger(reply, "overhead.hashtable.expires", 0);
            WriteInteger(reply, "overhead.hashtable.slot-to-keys", 0);
        }

        WriteInteger(reply, "overhead.db.hashtable.lut", databases.TableBytes);
        WriteInteger(reply, "overhead.db.hashtable.rehashing", 0);
        WriteInteger(reply, "overhead.total", memory.Overhead);
        WriteInteger(reply, "db.dict.rehashing.count", 0);
        WriteInteger(reply, "keys.count", memory.Keys);
        WriteInteger(reply, "keys.bytes-per-key", memory.Keys > 0 ? memory.Used / memory.Keys : 0);
        WriteInteger(reply, "dataset.bytes", memory.Dataset);
        WriteRatio(reply, "dataset.percentage", 100.0 * memory.Dataset, memory.Used);
        WriteRatio(reply, "peak.percentage", 100.0 * memory.Used, memory.Peak);
        WriteHeap(memory, reply);
    }

    private static void WriteHeap(MemoryUsage memory, RespWriter reply)
    {
        WriteInteger(reply, "allocator.allocated", memory.Allocated);
        WriteInteger(reply, "allocator.active", memory.Committed);
        WriteInteger(reply, "allocator.resident", memory.Committed);
        WriteInteger(reply, "allocator.muzzy", 0);
        WriteRatio(reply, "allocator-fragmentation.ratio", memory.Committed, memory.Allocated);
        WriteInteger(reply, "allocator-fragmentation.bytes", memory.Committed - memory.Allocated);
        WriteRatio(reply, "allocator-rss.ratio", 1, 1);
        WriteInteger(reply, "allocator-rss.bytes", 0);
        WriteRatio(reply, "rss-overhead.ratio", memory.Resident, memory.Committed);
        WriteInteger(reply, "rss-overhead.bytes", memory.Resident - memory.Committed);
        WriteRatio(reply, "fragmentation", memory.Resident, memory.Used);
        WriteInteger(reply, "fragmentation.bytes", memory.Resident - memory.Used);
    }

    private static void WriteInteger(RespWriter reply, string name, long value)
    {
        reply.BulkString(name);
        reply.Integer(value);
    }

    private static void WriteRatio(RespWriter reply, string name, double part, double whole)
    {
        reply.BulkString(name);
        reply.Double(whole == 0 ? 0 : part / whole);
    }

    private void Doctor(CommandArgs args, RespWriter reply) =>
        reply.VerbatimString("txt"u8, Encoding.ASCII.GetBytes(MemoryDoctor.Report(memoryInfo.Measure())));
}
