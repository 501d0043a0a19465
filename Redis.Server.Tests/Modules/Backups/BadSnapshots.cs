using System.Buffers.Binary;
using Raft.Core;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Modules.Backups;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>Files that have the right checksums but do not load, as if a bug had written them.</summary>
internal static class BadSnapshots
{
    /// <summary>Creates the set that <see cref="Spoil(byte[])"/> makes unloadable.</summary>
    public const string AddSet = "SADD \"bad\\x1b\\xff\" member-1 member-2";

    public const string Named = "key \"bad\\x1b\\xff\" in database 0 cannot be loaded: A set has a member twice";

    /// <summary>Gives the set a member twice.</summary>
    public static byte[] Spoil(byte[] snapshot)
    {
        byte[] file = [.. snapshot];
        "member-1"u8.CopyTo(file.AsSpan(file.AsSpan().LastIndexOf("member-2"u8)));
        return WithChecksum(file);
    }

    public static byte[] SpoilBackup(byte[] backup)
    {
        using MemoryStream snapshot = new(), result = new();
        BackupContents contents =
            BackupArchive.Read(new MemoryStream(backup), onChunk: (_, chunk) => snapshot.Write(chunk.Span));
        BackupArchive.Write(result, contents, [new MemoryStream(Spoil(snapshot.ToArray()))]);
        return result.ToArray();
    }

    public static byte[] WithChecksum(byte[] file)
    {
        BinaryPrimitives.WriteUInt64LittleEndian(file.AsSpan(^8), RdbFormat.ChecksumOf(file.AsSpan(..^8)));
        return file;
    }

    /// <summary>A snapshot that has the bad set, followed by k with the group's letter.</summary>
    public static byte[] Create(char group, int index, long time) => Build(output =>
    {
        RdbFile.WriteSize(output, keys: 2, expiring: 0);
        RdbFile.WriteKey(output, [.. "bad"u8, 0x1b, 0xff], RdbType.Set, expiry: -1);
        output.Raw("\u0002\u0001m\u0001m"u8);
        output.Raw([0, 1, (byte)'k', 1, (byte)group]);
    }, extras => new SnapshotFields(new EntryId(1, index), time, RestoreInputs.IdOf(group), RestoreInputs.Members)
        .AddTo(extras));

    public static byte[] Build(Action<RdbOutput> writeKeys, Action<RdbExtras>? addFields = null, bool compress = false)
    {
        using RdbOutput output = new(compress);
        RdbExtras extras = [];
        addFields?.Invoke(extras);
        RdbFile.WriteHeader(output, extras, time: 0, usedMemory: 0);
        RdbFile.WriteDatabase(output, 0);
        writeKeys(output);
        output.Byte((byte)RdbOpcode.Eof);
        output.Checksum();
        return output.Written.ToArray();
    }
}
