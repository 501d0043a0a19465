using System.Globalization;
using System.Text;
using Raft.Storage;

namespace Redis.Server.Tools;

/// <summary>Exchanges a survivor's files for the recovered ones, in a way that can be undone after a crash.</summary>
/// <remarks>
/// A journal exists from before the first file moves until after the last one has. It names the subdirectory of the old
/// files, and then the new files that have no old one of the same name. While it exists, the directory may hold any mix
/// of both sets, so no node may start there.
/// </remarks>
internal sealed class RecoverySwap(DataDirectory directory)
{
    /// <summary>The subdirectory in which the new files are made.</summary>
    public const string ScratchName = "recovering";

    private static readonly string JournalName = Path.Combine(ScratchName, "journal");

    private readonly IDisk _disk = directory.Disk;
    private readonly string _scratch = directory.PathOf(ScratchName);

    /// <exception cref="StorageException">An exchange in this data directory has not finished.</exception>
    public static void ThrowIfUnfinished(string path)
    {
        if (File.Exists(Path.Combine(path, JournalName)))
            throw new FilesRefusedException($"The recovery of '{path}' has not finished. Run recover again.");
    }

    /// <summary>Moves the old files to a new subdirectory, and the new files into their place.</summary>
    /// <returns>The path of that subdirectory.</returns>
    public string Run(string oldClusterId, string[] oldNames, string[] newNames)
    {
        string name = $"before-recovery-{oldClusterId[..8]}";
        for (int i = 2; Directory.Exists(directory.PathOf(name)); i++)
            name = string.Create(CultureInfo.InvariantCulture, $"before-recovery-{oldClusterId[..8]}-{i}");

        string[] journal = [name, .. newNames.Except(oldNames)];
        directory.Replace(JournalName, Encoding.UTF8.GetBytes(string.Join('\n', journal)));
        _disk.SyncDirectory(_scratch);

        string aside = directory.PathOf(name);
        _disk.CreateDirectory(aside);
        Move(oldNames, from: directory.Path, to: aside);
        Move(newNames, from: _scratch, to: directory.Path);
        DeleteJournal();
        Directory.Delete(_scratch, recursive: true);
        return aside;
    }

    /// <summary>Puts the old files back, and returns true, if an exchange was interrupted. It is idempotent.</summary>
    public bool UndoIfUnfinished()
    {
        if (!_disk.Exists(directory.PathOf(JournalName)))
            return false;

        string[] journal = File.ReadAllLines(directory.PathOf(JournalName));
        foreach (string added in journal[1..])
            directory.Delete(added);

        string aside = directory.PathOf(journal[0]);
        if (Directory.Exists(aside))
        {
            Move(_disk.List(aside), from: aside, to: directory.Path); // replaces the other new files
            Directory.Delete(aside);
        }

        DeleteJournal();
        return true;
    }

    private void Move(IEnumerable<string> names, string from, string to)
    {
        foreach (string name in names)
            _disk.Rename(Path.Combine(from, name), Path.Combine(to, name));

        _disk.SyncDirectory(to);
        _disk.SyncDirectory(from);
    }

    private void DeleteJournal()
    {
        _disk.Delete(directory.PathOf(JournalName));
        _disk.SyncDirectory(_scratch);
    }
}
