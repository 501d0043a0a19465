namespace Redis.Server.Engine;

/// <summary>Saves and restores the replicated data options in snapshots.</summary>
internal sealed class DataOptionsPart(CommandContext context) : ISnapshotPart
{
    private const string Field = "raft-data-options";

    public void Save(RdbExtras extras) => extras.Add(Field, DataOptionsCodec.Encode(context.Options));

    public void Restore(RdbExtras extras) =>
        context.Options = extras.Find(Field) is { } bytes ? DataOptionsCodec.Decode(bytes) : new DataOptions();
}
