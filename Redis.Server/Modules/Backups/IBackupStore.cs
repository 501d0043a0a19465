namespace Redis.Server.Modules.Backups;

/// <summary>Another process has stored a file of that name, or is writing it. That file is unharmed.</summary>
internal sealed class NameTakenException(string name) : IOException($"{name} already exists");

/// <summary>A flat collection of named files that holds backups and the log archive.</summary>
internal interface IBackupStore
{
    /// <summary>
    /// Whether a file appears only once it is complete. If false, a killed upload may leave a truncated file. Such a
    /// store keeps an empty marker file (suffix <see cref="BackupName.Unfinished"/>) beside each upload until it ends.
    /// </summary>
    bool IsAtomic { get; }

    /// <summary>The free space; null if the store does not report it.</summary>
    long? FreeBytes => null;

    /// <summary>Streams the names of all files, including unrelated ones, in any order.</summary>
    /// <param name="read">Enumerates the names once. There may be millions, so it must not collect them all.</param>
    /// <exception cref="IOException">The store cannot be listed.</exception>
    T List<T>(Func<IEnumerable<string>, T> read);

    /// <summary>Writes a file and verifies it. After a failure, no file has this name.</summary>
    /// <param name="name">A name that is not in use.</param>
    /// <param name="write">Writes the contents.</param>
    /// <param name="check">Reads the stored contents, and throws if they are corrupt. It may run on another thread
    /// while they are written, and is then repeated if it throws.</param>
    /// <exception cref="NameTakenException">The name is in use, and the store can tell.</exception>
    /// <exception cref="IOException">The file could not be written.</exception>
    void Put(string name, Action<Stream> write, Action<Stream> check);

    /// <summary>Reads a file from its beginning.</summary>
    /// <exception cref="IOException">The file cannot be read, or the transfer fails.</exception>
    void Read(string name, Action<Stream> read);

    /// <summary>
    /// Reads only as much of a file as <paramref name="read"/> consumes, and abandons the rest of the transfer.
    /// </summary>
    /// <exception cref="IOException">The file cannot be read.</exception>
    void ReadStart(string name, Action<Stream> read);

    /// <summary>Deletes a file.</summary>
    /// <exception cref="IOException">The file could not be deleted.</exception>
    void Delete(string name);
}
