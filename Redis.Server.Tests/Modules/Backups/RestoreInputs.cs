using System.Text;
using Raft.Core;
using Raft.Storage;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Modules.Backups;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>Files to restore from. A group's id repeats one letter, and entry n is written at second n.</summary>
internal static class RestoreInputs
{
    public static readonly ClusterConfiguration Members =
        ClusterConfiguration.Empty.With(new(1, true, "10.0.0.1:6379", 1));

    public static string IdOf(char group) => new(group, ShardGroup.IdLength);

    /// <summary>The first entry has the members, and entry 9 skips entry 3. Others append their index to k.</summary>
    public static LogEntry Entry(int index) => new(new EntryId(1, index),
        index == 1 ? EntryType.Configuration : EntryType.Application, index * 1000, index switch
        {
            1 => Members.Encode(),
            9 => [EntryPayload.Skip, EntryPart.Whole, 3, 0, 0, 0, 0, 0, 0],
            _ => RespClient.Request("APPEND", "k", $"{index}"),
        });

    /// <summary>A snapshot with at most one key.</summary>
    public static byte[] Snapshot(
        char group, int index, string? key = "k", string? value = null, char? origin = null, long memory = 0)
    {
        using RdbOutput output = new(compress: false);
        RdbExtras extras = [];
        new SnapshotFields(new EntryId(1, index), index * 1000, IdOf(group), Members).AddTo(extras);
        if (origin is { } other)
            extras.Add("raft-backup-origins", Encoding.ASCII.GetBytes(IdOf(other)));

        RdbFile.WriteHeader(output, extras, time: 0, memory);
        if (key is not null)
        {
            RdbFile.WriteDatabase(output, 0);
            output.Byte(0); // a string
            output.String(Encoding.ASCII.GetBytes(key));
            output.String(Encoding.ASCII.GetBytes(value ?? $"{group}"));
        }

        output.Byte((byte)RdbOpcode.Eof);
        output.Checksum();
        return output.Written.ToArray();
    }

    public static string PutSegment(
        IBackupStore store, char group, int first, int last, Func<int, LogEntry>? entryAt = null)
    {
        entryAt ??= Entry;
        using ArchiveSegment segment = new(IdOf(group), first == 1 ? default : LogPoint.Of(entryAt(first - 1)));
        for (int index = first; index <= last; index++)
            segment.Add(entryAt(index));

        string name = $"{segment.FileNameForTerm(1)}";
        store.Put(name, segment.WriteTo, _ => { });
        return name;
    }

    /// <summary>Each group's slots are one range, which may be followed by a blank and an arriving slot.</summary>
    public static string PutBackup(IBackupStore store, int second, params (char Id, string Slots, byte[] File)[] groups)
    {
        BackupContents contents = new(DateTimeOffset.FromUnixTimeSeconds(second), [.. groups.Select(group =>
            new BackedUpGroup(IdOf(group.Id), group.Slots.Split(' ')[..1], group.File.Length)
            {
                Arriving = group.Slots.Split(' ')[1..],
            })]);
        string name = BackupName.Create(contents.Time, contents.Groups[0].Id);
        store.Put(name, output =>
            BackupArchive.Write(output, contents, [.. groups.Select(group => new MemoryStream(group.File))]), _ => { });
        return name;
    }

    public static void WriteDirectory(string path, char group, int first, int last, long? lastTime = null)
    {
        using DataDirectory directory = DataDirectory.Open(path, new PosixDisk());
        using MetadataFile metadata = MetadataFile.Open(directory);
        metadata.Save(metadata.Current with { ClusterId = IdOf(group), NodeId = 1, Term = 1 });
        using RaftLog log = RaftLog.Open(directory, new RaftLogOptions
        {
            ClusterId = IdOf(group),
            NodeId = 1,
            SegmentBytes = RaftLogOptions.MinSegmentBytes,
        });
        if (first > 1)
        {
            File.WriteAllBytes(Path.Combine(path, "dump.rdb"), Snapshot(group, first - 1));
            log.ResetTo(Entry(first - 1).Id);
        }

        for (int index = first; index <= last; index++)
            log.Append(index == last && lastTime is { } time ? Entry(index) with { Time = time } : Entry(index));
    }
}
