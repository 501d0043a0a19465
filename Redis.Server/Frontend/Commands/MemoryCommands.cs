using System.Text;

namespace Redis.Server.Frontend;

/// <summary>MEMORY: how this node's memory is used.</summary>
internal static class MemoryCommands
{
    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("memory", -2, CommandFlags.None, AclCategories.None,
        [
            LocalCommand.OfNode("doctor", 2, CommandFlags.None, AclCategories.None,
                (services, _, reply) => reply.VerbatimString("txt"u8,
                    Encoding.ASCII.GetBytes(MemoryDoctor.Report(new MemoryUsage(services))))),
            HelpRow.Of("MEMORY"),
            LocalCommand.OfNode("malloc-stats", 2, CommandFlags.None, AclCategories.None,
                (_, _, reply) => reply.BulkString("Stats not supported for the current allocator"u8)),
            LocalCommand.OfNode("purge", 2, CommandFlags.None, AclCategories.None, Purge),
            LocalCommand.OfNode("stats", 2, CommandFlags.None, AclCategories.None, Stats),
            new Command("usage", -3, CommandFlags.ReadOnly, AclCategories.None, Usage, Keys.At(2, KeyFlags.ReadOnly))
            { Traits = CommandTraits.NodeLocalReply },
        ]),
    ];

    /// <summary>USAGE key [SAMPLES count]. Values track their own size, so SAMPLES is ignored.</summary>
    private static void Usage(CommandContext context, CommandArgs args)
    {
        for (int i = 3; i < args.Count; i++)
        {
            if (!args.Is(i, "samples"u8) || ++i == args.Count)
            {
                context.Reply.Error(Errors.Syntax);
                return;
            }

            if (!context.TryInteger(args[i], out long samples))
                return;

            if (samples < 0)
            {
                context.Reply.Error(Errors.Syntax);
                return;
            }
        }

        if (context.Keyspace.Peek(args[2]).IsNone)
            context.Reply.Null();
        else
            context.Reply.Integer(context.Keyspace.MemoryOf(args[2]));
    }

    private static void Purge(ClientServices services, CommandArgs args, RespWriter reply)
    {
        // Collect on a pool thread, so that the reply does not wait for it.
        _ = Task.Run(() => GC.Collect(GC.MaxGeneration, GCCollectionMode.Aggressive, blocking: true, compacting: true));
        reply.Ok();
    }

    private static void Stats(ClientServices services, CommandArgs args, RespWriter reply)
    {
        MemoryUsage memory = new(services);
        Keyspace[] used = [.. services.Databases.Used.ToArray().Where(static keyspace => keyspace.Count > 0)];
        reply.MapHeader(35 + used.Length + (memory.OnceAnswers > 0 ? 1 : 0));
        Number(reply, "peak.allocated", memory.Peak);
        Number(reply, "total.allocated", memory.Used);
        Number(reply, "startup.allocated", 0);
        Number(reply, "replication.backlog", memory.LogCache);
        Number(reply, "replica.fullsync.buffer", 0);
        Number(reply, "clients.slaves", 0);
        Number(reply, "clients.normal", memory.Clients);
        Number(reply, "clients.normal.shared", 0);
        Number(reply, "clients.normal.unshared", memory.Clients);
        Number(reply, "cluster.links", 0);
        Number(reply, "aof.buffer", 0);
        Number(reply, "lua.caches", memory.CachedScripts);
        Number(reply, "functions.caches", memory.Functions);
        Number(reply, "script.VMs", services.Scripts.EngineBytes);
        if (memory.OnceAnswers > 0)
            Number(reply, "once.answers", memory.OnceAnswers);

        foreach (Keyspace keyspace in used)
        {
            reply.BulkString($"db.{keyspace.Number}");
            reply.MapHeader(3);
            Number(reply, "overhead.hashtable.main", keyspace.TableBytes);
            Number(reply, "overhead.hashtable.expires", 0);
            Number(reply, "overhead.hashtable.slot-to-keys", 0);
        }

        Number(reply, "overhead.db.hashtable.lut", services.Databases.TableBytes);
        Number(reply, "overhead.db.hashtable.rehashing", 0);
        Number(reply, "overhead.total", memory.Overhead);
        Number(reply, "db.dict.rehashing.count", 0);
        Number(reply, "keys.count", memory.Keys);
        Number(reply, "keys.bytes-per-key", memory.Keys > 0 ? memory.Used / memory.Keys : 0);
        Number(reply, "dataset.bytes", memory.Dataset);
        Share(reply, "dataset.percentage", 100.0 * memory.Dataset, memory.Used);
        Share(reply, "peak.percentage", 100.0 * memory.Used, memory.Peak);
        WriteHeap(memory, reply);
    }

    private static void WriteHeap(MemoryUsage memory, RespWriter reply)
    {
        Number(reply, "allocator.allocated", memory.Allocated);
        Number(reply, "allocator.active", memory.Committed);
        Number(reply, "allocator.resident", memory.Committed);
        Number(reply, "allocator.muzzy", 0);
        Share(reply, "allocator-fragmentation.ratio", memory.Committed, memory.Allocated);
        Number(reply, "allocator-fragmentation.bytes", memory.Committed - memory.Allocated);
        Share(reply, "allocator-rss.ratio", 1, 1);
        Number(reply, "allocator-rss.bytes", 0);
        Share(reply, "rss-overhead.ratio", memory.Resident, memory.Committed);
        Number(reply, "rss-overhead.bytes", memory.Resident - memory.Committed);
        Share(reply, "fragmentation", memory.Resident, memory.Used);
        Number(reply, "fragmentation.bytes", memory.Resident - memory.Used);
    }

    private static void Number(RespWriter reply, string name, long value)
    {
        reply.BulkString(name);
        reply.Integer(value);
    }

    private static void Share(RespWriter reply, string name, double part, double whole)
    {
        reply.BulkString(name);
        reply.Double(whole == 0 ? 0 : part / whole);
    }
}
