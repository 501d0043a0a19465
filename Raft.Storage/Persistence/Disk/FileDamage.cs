namespace Raft.Storage.Disk;

/// <summary>Damage that was found in a file of a running node. Each finding is a separate instance.</summary>
internal sealed class FileDamage(string path, string description)
{
    /// <summary>The bytes that a scrub checks at a time, and also the most that it reads per second.</summary>
    public const long SliceBytes = 1024 * 1024;

    public string Path => path;

    /// <summary>What is wrong, worded for use inside a message, such as "the file is missing".</summary>
    public string Description => description;

    /// <summary>
    /// Checks a file. It is opened anew by its path, so that the check sees what a restart would see.
    /// </summary>
    /// <param name="disk">The file system.</param>
    /// <param name="path">The file.</param>
    /// <param name="check">Returns what is wrong, or null.</param>
    /// <returns>Null if the file is intact.</returns>
    /// <exception cref="IOException">
    /// The file exists but cannot be opened, for example for lack of descriptors. That is no evidence of damage.
    /// </exception>
    public static FileDamage? Find(IDisk disk, string path, Func<IDiskFile, string?> check)
    {
        IDiskFile? file = null;
        try
        {
            file = disk.Open(path, DiskOpen.Read);
            return check(file) is { } description ? new FileDamage(path, description) : null;
        }
        catch (FileNotFoundException)
        {
            return new FileDamage(path, "the file is missing");
        }
        catch (IOException exception) when (file is not null)
        {
            return new FileDamage(path, exception.Message);
        }
        finally
        {
            file?.Dispose();
        }
    }
}
