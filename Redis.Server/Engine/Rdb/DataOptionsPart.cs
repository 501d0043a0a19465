using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Rdb;

/// <summary>Saves and restores <see cref="DataOptions"/> as an extra field of a snapshot's RDB file.</summary>
internal sealed class DataOptionsPart(CommandContext context) : ISnapshotPart
{
    private const string Field = "raft-data-options";

    public void Save(RdbExtras extras) => extras.Add(Field, DataOptionsCodec.Encode(context.Options));

    public void Restore(RdbExtras extras) => context.Options = Read(extras);

    /// <summary>The options in a file; the defaults if it has none.</summary>
    public static DataOptions Read(RdbExtras extras) =>
        extras.Find(Field) is { } bytes ? DataOptionsCodec.Decode(bytes) : new DataOptions();
}
