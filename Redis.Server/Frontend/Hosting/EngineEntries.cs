using Raft.Core;

namespace Redis.Server.Frontend;

/// <summary>Translates Raft's types for the engine, which does not reference Raft.</summary>
internal static class EngineEntries
{
    extension(EntryId id)
    {
        public EntryPosition Position => new(id.Term, id.Index);
    }

    extension(EntryPosition position)
    {
        public EntryId Id => new(position.Term, position.Index);
    }

    public static void Apply(this CommandRunner runner, in LogEntry entry, EngineClient? client) =>
        runner.Apply(entry.Id.Position, entry.Time, client);

    public static void Observe(this CommandRunner runner, in LogEntry entry) =>
        runner.ApplyRaftEntry(entry.Id.Position, entry.Time, beginsTerm: entry.Type == EntryType.Noop);

    public static void Observe(this CommandContext context, ClusterConfiguration configuration) =>
        context.SetVoterCount(configuration.Members.Count(static member => member.IsVoter));
}
