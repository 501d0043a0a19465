namespace Redis.Server.Modules.Backups;

/// <summary>Where backups are kept, each under a name; their names are in the order of their times.</summary>
internal interface IBackupStore
{
    /// <summary>
    /// Whether a backup gets its name only when it is whole. If not, a process that is killed may leave a part of one,
    /// and beside it a marker whose name ends with <see cref="BackupName.Unfinished"/>.
    /// </summary>
    bool IsAtomic { get; }

    /// <summary>The names of all, in any order; other files may be there, too.</summary>
    /// <exception cref="IOException">They cannot be listed.</exception>
    IReadOnlyList<string> List();

    /// <summary>Writes one, and checks what was written. If anything fails, none is left under this name.</summary>
    /// <param name="name">A name that is not in use.</param>
    /// <param name="write">Writes it.</param>
    /// <param name="check">Reads it again; throws if it is not whole.</param>
    /// <exception cref="IOException">It could not be written.</exception>
    void Put(string name, Action<Stream> write, Action<Stream> check);

    /// <summary>Lets it be read from its beginning.</summary>
    /// <exception cref="IOException">It cannot be read; also when it ends.</exception>
    void Read(string name, Action<Stream> read);

    /// <summary>The same, but does not fetch what is left when <paramref name="read"/> returns.</summary>
    /// <exception cref="IOException">It cannot be read.</exception>
    void ReadStart(string name, Action<Stream> read);

    /// <summary>Deletes one.</summary>
    /// <exception cref="IOException">It is still there.</exception>
    void Delete(string name);
}
