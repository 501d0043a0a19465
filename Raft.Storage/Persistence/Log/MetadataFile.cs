using System.Buffers.Binary;
using System.Text;
using Raft.Storage.Disk;

namespace Raft.Storage;

/// <summary>
/// The file that holds a node's term, vote and ids (<see cref="Metadata"/>). It has two copies, each checksummed and in
/// a page of its own, written and synced one after the other.
/// </summary>
/// <remarks>
/// A crash can tear only the copy being written. If one copy is torn or corrupt, the other is still at least as new as
/// the last <see cref="Save"/> that returned. Overwriting in place avoids file system journal commits during an
/// election.
/// </remarks>
public sealed class MetadataFile : IDisposable
{
    /// <summary>The file's name in the data directory.</summary>
    internal const string FileName = "raft.meta";

    /// <summary>
    /// The third page holds the note, which records how much the member had made durable, so that a start can detect
    /// lost data (<see cref="Driver.DurableNote"/>). This class only writes its bytes.
    /// </summary>
    internal const int NoteOffset = 2 * PageSize;

    private const int PageSize = 4096;
    private const int FirstCopyOffset = 0;
    private const int SecondCopyOffset = PageSize;

    // The offsets of a copy's little-endian fields, which follow the magic number.
    private const int VersionAt = 8;
    private const int FlagsAt = 10;
    private const int ProtocolAt = 11;
    private const int GenerationAt = 12;
    private const int TermAt = 20;
    private const int VoteAt = 28;
    private const int NodeIdAt = 32;
    private const int StoreIdAt = 36;
    private const int ClusterIdAt = 44;
    private const int CrcAt = 76;
    private const int CopySize = 80;

    private const ulong Magic = 0x0000_4154_454D_4652; // "RFMETA"
    private const ushort Version = 1;
    private const ushort VersionWithProtocol = 2; // adds RequiredProtocol; older releases must refuse the file

    // Set while the node is bootstrapping a new cluster.
    private const byte FoundingFlag = 1;

    private readonly DataDirectory _directory;
    private readonly Lock _writing = new();
    private readonly byte[] _buffer = new byte[CopySize];
    private readonly bool _wereCopiesEqualAtOpen;
    private IDiskFile _file;

    // Counts the saves. Of two valid copies, the one with the higher generation is the newer.
    private ulong _generation;

    private bool _isClosed;
    private StorageException? _writeFailure; // unlike Damage, it is never repaired

    private MetadataFile(DataDirectory directory, IDiskFile file)
    {
        _directory = directory;
        _file = file;
        (Current, _wereCopiesEqualAtOpen) = Load(file, out _generation);
    }

    /// <summary>Raised when the file has been written and synced, before the call that wrote it returns.</summary>
    internal event Action? Saved;

    /// <summary>The metadata that was last loaded or saved.</summary>
    public Metadata Current { get; private set; }

    /// <summary>
    /// The damage that <see cref="Scrub"/> has found, or null. <see cref="Rewrite"/> clears it. Readable from any
    /// thread.
    /// </summary>
    internal FileDamage? Damage { get => Volatile.Read(ref field); private set => Volatile.Write(ref field, value); }

    /// <summary>Opens the file, or creates it for a node that belongs to no cluster.</summary>
    /// <exception cref="LogDamagedException">Both copies are damaged.</exception>
    /// <exception cref="StorageException">The file is of a newer format, or cannot be read or created.</exception>
    public static MetadataFile Open(DataDirectory directory)
    {
        string path = directory.PathOf(FileName);
        try
        {
            if (!directory.Disk.Exists(path))
            {
                Metadata blank = new(Term: 0, VotedFor: 0, NodeId: 0, ClusterId: "", NewStoreId());
                directory.Replace(FileName, EncodeBoth(blank, generation: 0));
            }

            IDiskFile opened = directory.Disk.Open(path, DiskOpen.ReadWrite);
            try
            {
                MetadataFile file = new(directory, opened);
                file.RestoreRedundancy();
                return file;
            }
            catch
            {
                opened.Dispose(); // Windows cannot move or delete a file that is open
                throw;
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new StorageException($"The metadata file '{path}' cannot be opened: {e.Message}", e);
        }
    }

    /// <summary>Reads the file, and repairs nothing.</summary>
    /// <returns>The metadata, and whether both copies are intact and up to date.</returns>
    /// <exception cref="StorageException">Both copies are damaged, or of a newer format.</exception>
    internal static (Metadata Current, bool IsWhole) Inspect(IDisk disk, string path)
    {
        using IDiskFile file = disk.Open(path, DiskOpen.Read);
        return Load(file, out _);
    }

    /// <summary>Makes new metadata durable before it returns.</summary>
    /// <exception cref="StorageException">The disk failed; every later call fails too.</exception>
    public void Save(Metadata metadata)
    {
        lock (_writing)
            Overwrite(metadata);
    }

    /// <summary>Like <see cref="Save"/>, for a change of some fields while another thread may change others.</summary>
    internal void Update(Func<Metadata, Metadata> change)
    {
        lock (_writing)
        {
            ObjectDisposedException.ThrowIf(_isClosed, this);
            Overwrite(change(Current));
        }
    }

    /// <summary>Writes the note without a sync. It does not wait for a save in progress.</summary>
    /// <exception cref="ObjectDisposedException"><see cref="Rewrite"/> is replacing the file.</exception>
    internal void WriteNote(ReadOnlySpan<byte> note) => Volatile.Read(ref _file).Write(note, NoteOffset);

    /// <summary>Makes a note durable before it returns.</summary>
    /// <exception cref="StorageException">The disk failed.</exception>
    internal void SaveNote(ReadOnlySpan<byte> note)
    {
        lock (_writing)
        {
            try
            {
                WriteNote(note);
                _file.Sync();
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                throw WriteFailure(_file.Path, e);
            }
        }
    }

    /// <summary>Closes the file.</summary>
    public void Dispose()
    {
        lock (_writing)
        {
            _isClosed = true;
            _file.Dispose();
        }
    }

    /// <summary>
    /// Reads both copies back from the disk, and sets <see cref="Damage"/> if either differs from what was saved. An
    /// intact file is checked without the lock, so that a <see cref="Save"/> is not delayed.
    /// </summary>
    internal void Scrub()
    {
        if (Damage is not null || FindDamage() is null)
            return;

        // Check again under the lock: the first check may have overlapped a save.
        lock (_writing)
            Damage = _isClosed || _writeFailure is not null ? null : FindDamage();
    }

    /// <summary>
    /// Repairs a damaged file by replacing it atomically. Overwriting it in place could tear the only intact copy, and
    /// would reuse bad sectors.
    /// </summary>
    internal void Rewrite()
    {
        lock (_writing)
        {
            if (_isClosed || _writeFailure is not null || Damage is null)
                return;

            string path = _file.Path;
            _directory.EnsurePresent();
            bool isOldClosed = false;
            try
            {
                _directory.Replace(FileName, EncodeBoth(Current, _generation), closeOld: () =>
                {
                    isOldClosed = true;
                    _file.Dispose();
                });
                _file = _directory.Disk.Open(path, DiskOpen.ReadWrite);
                Damage = null;
                Saved?.Invoke(); // its handler also writes the note, which the new file lacks
            }
            catch (Exception e) when (isOldClosed && e is (IOException or UnauthorizedAccessException))
            {
                // It is unknown which file a restart would find, so no later vote could be made durable.
                _writeFailure = WriteFailure(path, e);
                throw _writeFailure;
            }
        }
    }

    private static StorageException WriteFailure(string path, Exception cause) =>
        new($"The metadata file '{path}' could not be written: {cause.Message}", cause);

    private FileDamage? FindDamage() => FileDamage.Find(_directory.Disk, _file.Path, file =>
    {
        byte[] expected = new byte[CopySize];
        byte[] found = new byte[CopySize];
        Encode(expected, Current, _generation);
        file.EvictFromCache(0, 2 * PageSize);
        return IsCurrent(0) && IsCurrent(SecondCopyOffset) ? null : "a copy of term and vote is not what was written";

        bool IsCurrent(int offset) => file.Read(found, offset) == CopySize && found.AsSpan().SequenceEqual(expected);
    });

    private void Overwrite(Metadata metadata, bool startsWithSecondCopy = false)
    {
        if (_writeFailure is not null)
            throw _writeFailure;

        try
        {
            _directory.EnsurePresent();
            Encode(_buffer, metadata, ++_generation);
            ReadOnlySpan<int> offsets =
                startsWithSecondCopy ? [SecondCopyOffset, FirstCopyOffset] : [FirstCopyOffset, SecondCopyOffset];
            foreach (int offset in offsets)
            {
                _file.Write(_buffer, offset);
                _file.Sync();
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or StorageException)
        {
            _writeFailure = WriteFailure(_file.Path, e);
            throw _writeFailure;
        }

        Current = metadata;
        Saved?.Invoke();
    }

    /// <summary>The content of a new file: both copies, and no note.</summary>
    private static byte[] EncodeBoth(Metadata metadata, ulong generation)
    {
        byte[] bytes = new byte[2 * PageSize];
        Encode(bytes, metadata, generation);
        Encode(bytes.AsSpan(SecondCopyOffset), metadata, generation);
        return bytes;
    }

    /// <summary>
    /// Returns a random non-zero id for a new data directory. It reveals a node that returns with a wiped disk.
    /// </summary>
    private static long NewStoreId()
    {
        long id;
        do
        {
            id = BinaryPrimitives.ReadInt64LittleEndian(Platform.RandomBytes(sizeof(long)));
        }
        while (id == 0);
        return id;
    }

    private static void Encode(Span<byte> copy, Metadata metadata, ulong generation)
    {
        if (metadata.ClusterId.Length > Metadata.MaxClusterIdLength)
        {
            throw new ArgumentException($"A cluster id has at most {Metadata.MaxClusterIdLength} characters.",
                nameof(metadata));
        }

        copy = copy[..CopySize];
        copy.Clear();
        BinaryPrimitives.WriteUInt64LittleEndian(copy, Magic);
        BinaryPrimitives.WriteUInt16LittleEndian(
            copy[VersionAt..], metadata.RequiredProtocol == 0 ? Version : VersionWithProtocol);
        copy[FlagsAt] = metadata.IsFounding ? FoundingFlag : (byte)0;
        copy[ProtocolAt] = checked((byte)metadata.RequiredProtocol);
        BinaryPrimitives.WriteUInt64LittleEndian(copy[GenerationAt..], generation);
        BinaryPrimitives.WriteInt64LittleEndian(copy[TermAt..], metadata.Term);
        BinaryPrimitives.WriteInt32LittleEndian(copy[VoteAt..], metadata.VotedFor);
        BinaryPrimitives.WriteInt32LittleEndian(copy[NodeIdAt..], metadata.NodeId);
        BinaryPrimitives.WriteInt64LittleEndian(copy[StoreIdAt..], metadata.StoreId);
        Encoding.ASCII.GetBytes(metadata.ClusterId, copy[ClusterIdAt..CrcAt]);
        BinaryPrimitives.WriteUInt32LittleEndian(copy[CrcAt..], Crc32C.Of(copy[..CrcAt]));
    }

    private static (Metadata Newest, bool IsWhole) Load(IDiskFile file, out ulong generation)
    {
        Copy? first = ReadCopy(file, FirstCopyOffset);
        Copy? second = ReadCopy(file, SecondCopyOffset);
        bool usesSecond = first is null || second?.Generation > first.Value.Generation;
        Copy newest = (usesSecond ? second : first)
            ?? throw new LogDamagedException(file.Path, 0, "neither copy of term and vote can be read.");
        generation = newest.Generation;
        return (newest.Metadata, IsWhole: first?.Generation == second?.Generation);
    }

    private void RestoreRedundancy()
    {
        if (_wereCopiesEqualAtOpen)
            return;

        // An unreadable copy is written first, so that a crash cannot tear the only intact one.
        bool isSecondUnreadable = ReadCopy(_file, SecondCopyOffset) is null;
        lock (_writing)
            Overwrite(Current, startsWithSecondCopy: isSecondUnreadable);
    }

    /// <summary>Returns null if the copy is torn or corrupt.</summary>
    private static Copy? ReadCopy(IDiskFile file, int offset)
    {
        Span<byte> buffer = stackalloc byte[CopySize];
        ReadOnlySpan<byte> copy = buffer[..file.Read(buffer, offset)];
        if (copy.Length < CopySize
            || BinaryPrimitives.ReadUInt64LittleEndian(copy) != Magic
            || BinaryPrimitives.ReadUInt32LittleEndian(copy[CrcAt..]) != Crc32C.Of(copy[..CrcAt]))
        {
            return null;
        }

        ushort version = BinaryPrimitives.ReadUInt16LittleEndian(copy[VersionAt..]);
        if (version is not (Version or VersionWithProtocol))
        {
            throw new FilesRefusedException(
                $"'{file.Path}' has format {version}; this program reads formats up to {VersionWithProtocol}. "
                + "Start the newer version that wrote it.");
        }

        ulong generation = BinaryPrimitives.ReadUInt64LittleEndian(copy[GenerationAt..]);
        Metadata metadata = new(
            BinaryPrimitives.ReadInt64LittleEndian(copy[TermAt..]),
            BinaryPrimitives.ReadInt32LittleEndian(copy[VoteAt..]),
            BinaryPrimitives.ReadInt32LittleEndian(copy[NodeIdAt..]),
            Encoding.ASCII.GetString(copy[ClusterIdAt..CrcAt].TrimEnd((byte)0)),
            BinaryPrimitives.ReadInt64LittleEndian(copy[StoreIdAt..]),
            copy[FlagsAt] == FoundingFlag)
        {
            RequiredProtocol = copy[ProtocolAt],
        };
        return new Copy(metadata, generation);
    }

    private readonly record struct Copy(Metadata Metadata, ulong Generation);
}
