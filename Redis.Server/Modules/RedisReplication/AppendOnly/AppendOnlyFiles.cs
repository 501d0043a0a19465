using Raft.Storage;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>The append-only file that a Redis with "appendonly yes" left in its data directory.</summary>
/// <param name="Name">The path of the manifest, or of the single file that Redis wrote before 7.0.</param>
/// <param name="Parts">The files to load, in order: the base, then the incremental ones.</param>
internal sealed record AppendOnlyFiles(string Name, IReadOnlyList<string> Parts)
{
    /// <summary>When the last command was written.</summary>
    public DateTime WrittenAt => Parts.Max(File.GetLastWriteTimeUtc);

    /// <summary>When the data was saved with which the files begin; null if they begin with commands.</summary>
    public DateTime? BeganAt => RdbHeader.Read(Parts[0])?.SavedAt;

    /// <summary>Whether the files hold a copy of a node's snapshot, to which Redis has added nothing.</summary>
    public bool IsUnchangedExport(string snapshot) =>
        Parts.Skip(1).All(part => new FileInfo(part).Length == 0) && AppendOnlyStandIn.IsExport(Parts[0], snapshot);

    /// <summary>Finds the files; returns null if there are none.</summary>
    /// <param name="directory">The data directory.</param>
    /// <param name="folder">The option appenddirname.</param>
    /// <param name="name">The option appendfilename.</param>
    /// <exception cref="StorageException">The manifest is empty or lists a missing file.</exception>
    public static AppendOnlyFiles? Find(string directory, string folder, string name)
    {
        string manifest = Path.Combine(directory, folder, $"{name}.manifest");
        if (!File.Exists(manifest))
        {
            string single = Path.Combine(directory, name);
            bool hasData = File.Exists(single) && !AppendOnlyStandIn.IsNotice(single);
            return hasData ? new AppendOnlyFiles(single, [single]) : null;
        }

        // A manifest line reads "file NAME seq N type T", where T is b for the base or i for an incremental file.
        List<string> bases = [], increments = [];
        foreach (string line in File.ReadLines(manifest))
        {
            List<string> words = ConfigTokenizer.Split(line) ?? [];
            string part = Path.Combine(directory, folder, ValueOf(words, "file"));
            switch (ValueOf(words, "type"))
            {
                case "b":
                    bases.Add(part);
                    break;
                case "i":
                    increments.Add(part);
                    break;
            }
        }

        string[] parts = [.. bases, .. increments];
        if (Array.Find(parts, part => !File.Exists(part)) is { } missing)
        {
            throw new StorageException(
                $"'{manifest}' names '{missing}', which is not there. Copy the whole directory '{folder}'.");
        }

        if (parts.Length == 0)
            throw new StorageException($"'{manifest}' names no files. Copy it again.");

        // Redis moves the notice into its folder before it refuses to start.
        return AppendOnlyStandIn.IsNotice(parts[0]) ? null : new AppendOnlyFiles(manifest, parts);
    }

    private static string ValueOf(List<string> words, string name)
    {
        int at = words.IndexOf(name);
        return at >= 0 && at + 1 < words.Count ? words[at + 1] : "";
    }
}
