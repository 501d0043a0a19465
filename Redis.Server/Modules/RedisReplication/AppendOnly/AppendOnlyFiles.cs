using Raft.Storage;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>The append-only file that a Redis with "appendonly yes" left in its data directory.</summary>
/// <param name="Name">What is there: the manifest, or the one file of a Redis before 7.0.</param>
/// <param name="Parts">The files to be read, in this order: a base, and what was written since.</param>
internal sealed record AppendOnlyFiles(string Name, IReadOnlyList<string> Parts)
{
    /// <summary>When the last command was written.</summary>
    public DateTime WrittenAt => Parts.Max(File.GetLastWriteTimeUtc);

    /// <summary>Null: there is none.</summary>
    /// <param name="directory">The data directory.</param>
    /// <param name="folder">appenddirname</param>
    /// <param name="name">appendfilename</param>
    /// <exception cref="StorageException">The manifest names no files, or files that are not there.</exception>
    public static AppendOnlyFiles? Find(string directory, string folder, string name)
    {
        string manifest = Path.Combine(directory, folder, $"{name}.manifest");
        if (!File.Exists(manifest))
        {
            string single = Path.Combine(directory, name);
            return File.Exists(single) ? new AppendOnlyFiles(single, [single]) : null;
        }

        List<string> bases = [], later = [];
        foreach (string line in File.ReadLines(manifest))
        {
            List<string> words = Words.Split(line) ?? [];
            string part = Path.Combine(directory, folder, ValueOf(words, "file"));
            switch (ValueOf(words, "type"))
            {
                case "b":
                    bases.Add(part);
                    break;
                case "i":
                    later.Add(part);
                    break;
            }
        }

        string[] parts = [.. bases, .. later];
        return Array.Find(parts, part => !File.Exists(part)) is { } missing
            ? throw new StorageException($"'{manifest}' names '{missing}', which is not there. Copy the whole directory '{folder}'.")
            : parts.Length == 0
            ? throw new StorageException($"'{manifest}' names no files. Copy it once more.")
            : new AppendOnlyFiles(manifest, parts);
    }

    private static string ValueOf(List<string> words, string name) =>
        words.IndexOf(name) is >= 0 and int at && at + 1 < words.Count ? words[at + 1] : "";
}
