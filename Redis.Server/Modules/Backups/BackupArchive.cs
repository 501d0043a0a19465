using System.Formats.Tar;
using System.Security.Cryptography;
using System.Text;

namespace Redis.Server.Modules.Backups;

/// <summary>The information that is available without reading the whole backup.</summary>
/// <param name="Contents">The manifest.</param>
/// <param name="HasKeys">Whether any group has a key other than its stream of changes.</param>
/// <param name="Origins">
/// If the backed-up cluster was itself restored from backups: the ids of the groups that wrote those backups.
/// </param>
internal sealed record BackupSummary(BackupContents Contents, bool HasKeys, IReadOnlyList<string> Origins);

/// <summary>
/// The format of a backup: a tar archive of a manifest (<see cref="BackupContents"/>), an RDB file for each Raft group,
/// and the SHA-256 of all preceding bytes. It is written and read sequentially, so it can be piped.
/// </summary>
/// <remarks>
/// Release 0.2.0 wrote no SHA-256. It can still restore newer backups, because it stops reading after the last RDB
/// file.
/// </remarks>
internal static class BackupArchive
{
    private const string HashFileName = "archive.sha256";
    private const int BlockSize = 512;
    private const int HexHashLength = 2 * SHA256.HashSizeInBytes;

    // After the last header: the block with the hash, and the two empty blocks that end a tar archive.
    private const int TailLength = 3 * BlockSize;

    private const int ManifestSizeLimit = 1 << 24;
    private const UnixFileMode OwnerOnly = UnixFileMode.UserRead | UnixFileMode.UserWrite;

    public static void Write(Stream output, BackupContents contents, IReadOnlyList<Stream> files)
    {
        using HashingStream hashed = new(output);

        // Not disposed, because disposing would write tar's end-of-archive blocks before the hash file.
        TarWriter archive = new(hashed, TarEntryFormat.Pax, leaveOpen: true);
        using MemoryStream manifest = new(contents.ToJson());
        Add(BackupContents.FileName, manifest);
        foreach ((BackedUpGroup group, Stream file) in contents.Groups.Zip(files))
            Add(group.FileName, file);

        // The hash file is written by hand, because the hash covers that file's header, but not its contents.
        hashed.Write(HashHeader(contents.Time));
        output.Write(Tail(hashed));

        void Add(string name, Stream data) => archive.WriteEntry(new PaxTarEntry(TarEntryType.RegularFile, name)
        {
            ModificationTime = contents.Time,
            Mode = OwnerOnly,
            DataStream = data,
        });
    }

    /// <summary>Writes a backup of temporary RDB files, and deletes them.</summary>
    public static void WriteAndDelete(Stream output, BackupContents contents, IEnumerable<string> paths)
    {
        List<Stream> files = [];
        try
        {
            files.AddRange(paths.Select(path =>
                new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.Read, 0, FileOptions.DeleteOnClose)));
            Write(output, contents, files);
        }
        finally
        {
            files.ForEach(file => file.Dispose());
        }
    }

    /// <summary>Reads a whole backup and verifies its checksums.</summary>
    /// <param name="input">The source.</param>
    /// <param name="onManifest">Receives the manifest, which is not verified yet, before the first group.</param>
    /// <param name="onChunk">Receives each chunk of each group's file.</param>
    /// <param name="onFile">May read any part of each group's file.</param>
    /// <exception cref="InvalidDataException">The backup is truncated or corrupt.</exception>
    public static BackupContents Read(Stream input, Action<BackupContents>? onManifest = null,
        Action<BackedUpGroup, ReadOnlyMemory<byte>>? onChunk = null, Action<BackedUpGroup, Stream>? onFile = null)
    {
        try
        {
            using HashingStream hashed = new(input);
            using TarReader archive = new(hashed, leaveOpen: true);
            BackupContents contents = ReadManifest(archive);
            onManifest?.Invoke(contents);
            foreach (BackedUpGroup group in contents.Groups)
            {
                using GroupFileStream file = new(NextFile(archive, group).DataStream!, group, onChunk);
                onFile?.Invoke(group, file);
                file.ReadToEnd();
            }

            CheckHash(archive, hashed, input, contents.HasHash);
            return contents;
        }
        catch (EndOfStreamException exception)
        {
            throw Truncated(exception);
        }
    }

    /// <summary>
    /// Reads the manifest, and each RDB file only up to its first key. A stream that can seek is also checked for
    /// truncation.
    /// </summary>
    /// <exception cref="InvalidDataException">The backup is truncated or corrupt.</exception>
    public static BackupSummary ReadSummary(Stream input)
    {
        try
        {
            using TarReader archive = new(input, leaveOpen: true);
            BackupSummary summary = new(ReadManifest(archive), HasKeys: false, []);
            long hashBytes = summary.Contents.HasHash ? BlockSize + TailLength : 0;

            // Without seeking, skipping a file means reading all of it. In that case stop at the first group with keys.
            foreach (BackedUpGroup group in summary.Contents.Groups)
            {
                if (!input.CanSeek && summary.HasKeys)
                    break;

                TarEntry file = NextFile(archive, group);
                if (input.CanSeek && input.Length < file.DataOffset + file.Length + hashBytes)
                    throw Truncated(null);

                RdbReader rdb = new(file.DataStream!, new DataOptions());
                bool hasKeys = rdb.FindUserData(); // also reads the Extras
                summary = summary with
                {
                    HasKeys = hasKeys || summary.HasKeys,
                    Origins = [.. summary.Origins, .. BackupOrigins.ReadFrom(rdb.Extras)],
                };
            }

            return summary;
        }
        catch (EndOfStreamException exception)
        {
            throw Truncated(exception);
        }
        catch (RdbFormatException exception)
        {
            throw new InvalidDataException($"the file of a group is damaged: {exception.Message}", exception);
        }
    }

    /// <summary>
    /// Reads the log position of each group's snapshot, keyed by the group's abbreviated id. Verifies no checksum.
    /// </summary>
    /// <exception cref="InvalidDataException">The backup is truncated or corrupt.</exception>
    public static Dictionary<string, LogPoint> ReadPositions(Stream input)
    {
        using TarReader archive = new(input, leaveOpen: true);
        return ReadManifest(archive).Groups.ToDictionary(
            group => group.ShortId, group => SnapshotFile.ReadPosition(NextFile(archive, group).DataStream!).Last);
    }

    private static InvalidDataException Truncated(Exception? cause) => new("it is truncated", cause);

    /// <summary>Builds the tar header of the hash file, as the first block of a scratch archive.</summary>
    private static byte[] HashHeader(DateTimeOffset time)
    {
        using MemoryStream bytes = new();
        using MemoryStream placeholder = new(new byte[HexHashLength]);
        using TarWriter writer = new(bytes, leaveOpen: true);
        writer.WriteEntry(new UstarTarEntry(TarEntryType.RegularFile, HashFileName)
        {
            ModificationTime = time,
            Mode = OwnerOnly,
            DataStream = placeholder,
        });
        return bytes.ToArray()[..BlockSize];
    }

    /// <summary>Builds the end of the archive: the hash in hexadecimal, padded with zeros.</summary>
    private static byte[] Tail(HashingStream hashed)
    {
        byte[] tail = new byte[TailLength];
        Encoding.ASCII.GetBytes(Convert.ToHexStringLower(hashed.CurrentHash()), tail);
        return tail;
    }

    /// <summary>
    /// Verifies the archive's SHA-256. A missing hash is an error only if the manifest says that there is one
    /// (<paramref name="isAnnounced"/>). A hash that is present is verified even if the manifest does not mention it,
    /// because the manifest itself may be corrupt.
    /// </summary>
    private static void CheckHash(TarReader archive, HashingStream hashed, Stream input, bool isAnnounced)
    {
        try
        {
            if (NextEntry(archive)?.Name != HashFileName)
                throw new InvalidDataException("its checksum is missing");
        }
        catch (Exception exception) when (!isAnnounced && exception is InvalidDataException or EndOfStreamException)
        {
            return;
        }

        byte[] tail = new byte[TailLength];
        input.ReadExactly(tail); // bypasses the hashing stream, because the hash does not cover itself
        bool isIntact = tail.AsSpan().SequenceEqual(Tail(hashed));

        // Tape drives and tar itself pad an archive with zeros.
        while (isIntact && input.Read(tail) is > 0 and int count)
            isIntact = !tail.AsSpan(0, count).ContainsAnyExcept((byte)0);

        if (!isIntact)
            throw new InvalidDataException("it is damaged: its checksum does not match");
    }

    /// <summary>
    /// Reads the next entry, and maps TarReader's various errors for a damaged header to one exception type.
    /// </summary>
    private static TarEntry? NextEntry(TarReader archive)
    {
        try
        {
            return archive.GetNextEntry();
        }
        catch (Exception exception) when (exception is InvalidDataException or FormatException or OverflowException
            or ArgumentException or InvalidOperationException or NotSupportedException)
        {
            throw new InvalidDataException("a header in it is damaged", exception);
        }
    }

    private static TarEntry NextFile(TarReader archive, BackedUpGroup group)
    {
        TarEntry? entry = NextEntry(archive);
        if (entry?.DataStream is null || entry.Name != group.FileName || entry.Length != group.Size)
            throw new InvalidDataException($"the file of group {group.Id} is missing");

        return entry;
    }

    private static BackupContents ReadManifest(TarReader archive)
    {
        TarEntry? first;
        try
        {
            first = NextEntry(archive);
        }
        catch (Exception exception) when (exception is InvalidDataException or EndOfStreamException)
        {
            throw new InvalidDataException("this is not a backup, or its beginning is damaged", exception);
        }

        if (first is not { Name: BackupContents.FileName, DataStream: { } data, Length: < ManifestSizeLimit })
            throw new InvalidDataException("this is not a backup, or it is empty");

        byte[] json = new byte[first.Length];
        data.ReadExactly(json);
        return BackupContents.Parse(json);
    }
}
