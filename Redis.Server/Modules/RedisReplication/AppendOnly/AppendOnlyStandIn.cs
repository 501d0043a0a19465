using Raft.Storage.Disk;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// The file that takes the place of Redis's append-only files once they are out of date. While the node runs, it is a
/// notice, from which Redis refuses to start. After a clean stop it is a copy of the snapshot, which is a valid
/// append-only file without commands. With no file at all, Redis would start empty, and then overwrite the snapshot.
/// </summary>
/// <remarks>It is the single file of Redis 6, which later releases adopt if they find no folder.</remarks>
internal static class AppendOnlyStandIn
{
    private static ReadOnlySpan<byte> Notice =>
        "The data is in the files of Redis on Raft. To return to Redis, start that server and stop it cleanly.\n"u8;

    public static bool IsNotice(string path) => new FileInfo(path) is { Exists: true } file
        && file.Length == Notice.Length && Notice.SequenceEqual(File.ReadAllBytes(path));

    /// <summary>Whether a file is a snapshot of some node, without any commands after it.</summary>
    public static bool IsExport(string path, string snapshot)
    {
        if (RdbHeader.Read(path)?.ClusterId is null)
            return false;

        using FileStream file = File.OpenRead(path);
        return IsCopy(path, snapshot) || RdbChecksum.Matches(file) == true; // the first spares reading it whole
    }

    /// <summary>As <see cref="IInitialData.Supersede"/>. With <c>isRequired</c>, there is always a notice.</summary>
    public static void Supersede(
        string folder, string path, string snapshot, bool isRequired, Func<string, string> keptPathOf)
    {
        bool hasFolder = File.Exists(Path.Combine(folder, $"{Path.GetFileName(path)}.manifest"));
        bool hasData = File.Exists(path) && !IsNotice(path);
        bool isMissing = isRequired && !File.Exists(path);
        if (!hasFolder && !hasData && !isMissing)
            return;

        if (hasData && !IsCopy(path, snapshot))
            File.Move(path, keptPathOf(Path.GetFileName(path)));

        Replace(path, static next => File.WriteAllBytes(next, Notice));
        if (hasFolder)
            Directory.Move(folder, keptPathOf(Path.GetFileName(folder)));
    }

    /// <inheritdoc cref="IInitialData.Export"/>
    public static bool Export(string path, string snapshot)
    {
        if (!IsNotice(path))
            return false;

        Replace(path, next => File.Copy(snapshot, next, overwrite: true));
        return true;
    }

    /// <summary>Compares the lengths, and the checksums with which RDB files end.</summary>
    private static bool IsCopy(string path, string snapshot)
    {
        if (!File.Exists(snapshot))
            return false;

        using FileStream one = File.OpenRead(path), other = File.OpenRead(snapshot);
        return one.Length == other.Length && RdbChecksum.Read(one) == RdbChecksum.Read(other);
    }

    private static void Replace(string path, Action<string> write)
    {
        string next = $"{path}.tmp";
        try
        {
            PrivateFile.EnsureExists(next);
            write(next);
            using (FileStream file = new(next, FileMode.Open, FileAccess.Write))
                file.Flush(flushToDisk: true);

            File.Move(next, path, overwrite: true);
        }
        finally
        {
            File.Delete(next);
        }
    }
}
