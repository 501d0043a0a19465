using System.Text.Json;
using Raft.Core;
using Raft.Storage;

namespace KeyValueStore;

/// <summary>The state machine: a dictionary, with the formats of its log entries and snapshots.</summary>
internal sealed class Store
{
    private Dictionary<string, string> _values = [];
    private long _time;

    /// <summary>The last entry that the state includes.</summary>
    public EntryId Applied { get; private set; }

    public static byte[] Encode(string key, string value) => JsonSerializer.SerializeToUtf8Bytes(new Write(key, value));

    public string? Find(string key) => _values.GetValueOrDefault(key);

    public void Apply(in LogEntry entry)
    {
        (Applied, _time) = (entry.Id, entry.Time); // Raft's own entries count too
        if (entry.Type == EntryType.Application)
        {
            Write write = JsonSerializer.Deserialize<Write>(entry.Payload.Span)!;
            _values[write.Key] = write.Value;
        }
    }

    /// <summary>Writes the data, with what Raft needs in place of the compacted log. Returns the checksum.</summary>
    public uint Save(Stream file, ClusterConfiguration members)
    {
        byte[] json = JsonSerializer.SerializeToUtf8Bytes(new Snapshot(Applied, _time, members.Encode(), _values));
        uint checksum = Crc32C.Of(json);
        BinaryWriter writer = new(file);
        writer.Write(checksum);
        writer.Write(json);
        return checksum;
    }

    /// <summary>Loads a snapshot. If its checksum is wrong, changes nothing and returns null.</summary>
    public RaftSnapshot? TryLoad(Stream file)
    {
        BinaryReader reader = new(file);
        uint checksum = reader.ReadUInt32();
        byte[] json = reader.ReadBytes((int)file.Length - sizeof(uint));
        if (Crc32C.Of(json) != checksum)
            return null;

        (Applied, _time, byte[] members, _values) = JsonSerializer.Deserialize<Snapshot>(json)!;
        SnapshotId id = new(Applied, file.Length, checksum);
        return new RaftSnapshot(id, _time, ClusterConfiguration.Decode(members));
    }

    private sealed record Write(string Key, string Value);

    private sealed record Snapshot(EntryId Last, long Time, byte[] Members, Dictionary<string, string> Values);
}
