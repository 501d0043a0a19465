namespace Raft.Core.Tests.Planted;

/// <summary>A copy of the product's source, whose builds leave the regular one alone.</summary>
internal static class SourceCopy
{
    public static string Folder { get; } = SourceTree.PathOf("artifacts", "planted", "source");

    /// <summary>Plants bugs in the copy. Returns the passages that do not fit, or null.</summary>
    public static string? Prepare(params PlantedBug[] bugs)
    {
        foreach (string file in Directory.EnumerateFiles(SourceTree.Root)
            .Where(f => Path.GetExtension(f) is ".props" or ".json" || Path.GetFileName(f) == ".editorconfig"))
        {
            Directory.CreateDirectory(Folder);
            File.Copy(file, Path.Combine(Folder, Path.GetFileName(file)), overwrite: true);
        }

        // The server embeds files of docs.
        foreach (string project in (string[])["Raft.Core", "Raft.Storage", "Redis.Server", "docs"])
            CopySources(Path.Combine(SourceTree.Root, project), Path.Combine(Folder, project));

        string? misfits = null;
        foreach (PlantedBug bug in bugs)
        {
            foreach (SourceChange change in bug.Changes)
            {
                string file = Path.Combine(Folder, change.File);
                if (change.Fits(Folder))
                    File.WriteAllText(file, change.ApplyTo(File.ReadAllText(file)));
                else
                    misfits += $"The passage of {bug.Number} is not exactly once in {change.File}:\n{change.Find}\n";
            }
        }

        return misfits;
    }

    /// <summary>Unchanged files keep their timestamps, so that only planted changes are rebuilt.</summary>
    private static void CopySources(string from, string to)
    {
        Directory.CreateDirectory(to);
        foreach (string stale in Directory.EnumerateFiles(to)
            .Where(f => !File.Exists(Path.Combine(from, Path.GetFileName(f)))))
        {
            File.Delete(stale);
        }

        foreach (string file in Directory.EnumerateFiles(from))
        {
            string copy = Path.Combine(to, Path.GetFileName(file));
            if (!File.Exists(copy) || File.ReadAllText(copy) != File.ReadAllText(file))
            {
                File.Copy(file, copy, overwrite: true);
                File.SetLastWriteTimeUtc(copy, DateTime.UtcNow);
            }
        }

        foreach (string folder in Directory.EnumerateDirectories(from)
            .Where(d => Path.GetFileName(d) is not ("bin" or "obj")))
        {
            CopySources(folder, Path.Combine(to, Path.GetFileName(folder)));
        }
    }
}
