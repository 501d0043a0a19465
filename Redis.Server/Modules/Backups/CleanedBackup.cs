using Redis.Server.Tools;

namespace Redis.Server.Modules.Backups;

/// <summary>A temporary copy of a backup without the keys that cannot be loaded.</summary>
internal sealed class CleanedBackup(BadKeyRemover badKeys, CancellationToken stop) : IDisposable
{
    private readonly DirectoryInfo _scratch = Directory.CreateTempSubdirectory("redis-raft-restore-");

    /// <summary>Returns a store that has the copy under the same name.</summary>
    public IBackupStore CopyFrom(IBackupStore store, string name)
    {
        BackupContents contents = Extract(store, name);
        foreach (BackedUpGroup group in contents.Groups)
            badKeys.RemoveFrom(PathOf(group), stop);

        contents = new BackupContents(contents.Time,
            [.. contents.Groups.Select(group => group with { Size = new FileInfo(PathOf(group)).Length })]);
        using FileStream output = File.Create(Path.Combine(_scratch.FullName, Path.GetFileName(name)));
        BackupArchive.WriteAndDelete(output, contents, contents.Groups.Select(PathOf));
        return new BackupDirectory(_scratch.FullName);
    }

    public void Dispose() => _scratch.Delete(recursive: true);

    // The id comes from the manifest, so it must not be taken for a path.
    private string PathOf(BackedUpGroup group) =>
        Path.Combine(_scratch.FullName, Convert.ToHexString(ByteText.Encode(group.Id)));

    private BackupContents Extract(IBackupStore store, string name)
    {
        BackupContents? contents = null;
        store.Read(name, input => contents = BackupArchive.Read(input, Restart, Append));
        return contents!;

        void Restart(BackupContents announced)
        {
            foreach (BackedUpGroup group in announced.Groups)
                File.Delete(PathOf(group));
        }

        void Append(BackedUpGroup group, ReadOnlyMemory<byte> chunk)
        {
            stop.ThrowIfCancellationRequested();
            File.AppendAllBytes(PathOf(group), chunk.Span);
        }
    }
}
