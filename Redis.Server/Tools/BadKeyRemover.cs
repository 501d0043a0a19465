using System.Buffers.Binary;
using System.IO.Hashing;
using Raft.Storage;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tools;

/// <summary>Takes the keys that cannot be loaded out of a copy of a snapshot, and saves their bytes.</summary>
/// <param name="directory">Receives an RDB file for each such key.</param>
/// <param name="context">Receives a line for each.</param>
internal sealed class BadKeyRemover(string directory, ToolContext context)
{
    public const string Option = "--skip-bad-keys";
    public const string Advice = $"To leave that key out and save its bytes, add {Option} DIRECTORY";

    /// <summary>Declares the option. Its value is the directory, or null.</summary>
    public static Lazy<string?> Declare(SubcommandSyntax syntax)
    {
        Lazy<string?> path = syntax.Text(
            Option, "directory", "Leave out the keys that cannot be loaded, and save their bytes in this directory.");
        return new(() => path.Value is "" ? throw syntax.Invalid($"{Option} needs a directory") : path.Value);
    }

    /// <summary>
    /// Rewrites the file if it has bad keys. It does nothing about any other fault, nor about a wrong checksum, after
    /// which no value can be trusted.
    /// </summary>
    /// <exception cref="InvalidDataException">The rest of the file cannot be found after a bad key.</exception>
    public void RemoveFrom(string path, CancellationToken stop)
    {
        string cleaned = path + ".cleaned.tmp";
        using (FileStream file = File.OpenRead(path))
        {
            if (RdbChecksum.Matches(file) == false || FindBadKeys(path, stop) is not { } found)
                return;

            foreach ((BadKey key, FileRange bytes) in found.BadKeys)
                context.Report($"WARNING: {key}. It is left out, and saved in {Save(file, key, bytes)}");

            // The saved order refers to the keys by their positions, which change.
            IEnumerable<FileRange> omitted = found.BadKeys.Select(bad => bad.Bytes).Concat(found.OrderFields);
            Write(cleaned, [], file, Complement(omitted, file.Length - RdbChecksum.Length), []);
        }

        File.Move(cleaned, path, overwrite: true);
    }

    private static IEnumerable<FileRange> Complement(IEnumerable<FileRange> omitted, long length)
    {
        long start = 0;
        foreach (FileRange range in omitted.OrderBy(range => range.Start))
        {
            yield return new FileRange(start, range.Start);
            start = range.End;
        }

        yield return new FileRange(start, length);
    }

    /// <summary>Writes a durable file that only its owner can read, and ends it with its checksum.</summary>
    private static ulong Write(
        string path, ReadOnlySpan<byte> header, Stream source, IEnumerable<FileRange> ranges, ReadOnlySpan<byte> footer)
    {
        FileStreamOptions options = new() { Mode = FileMode.Create, Access = FileAccess.Write };
        if (!OperatingSystem.IsWindows())
            options.UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite;

        using FileStream file = new(path, options);
        Crc64 crc = new(RdbFormat.Crc);
        byte[] buffer = new byte[64 * 1024];
        Append(header);
        foreach (FileRange range in ranges)
        {
            source.Position = range.Start;
            while (source.Position < range.End)
            {
                Span<byte> chunk = buffer.AsSpan(0, (int)Math.Min(range.End - source.Position, buffer.Length));
                source.ReadExactly(chunk);
                Append(chunk);
            }
        }

        Append(footer);
        ulong checksum = crc.GetCurrentHashAsUInt64();
        BinaryPrimitives.WriteUInt64LittleEndian(buffer, checksum);
        file.Write(buffer, 0, RdbChecksum.Length);
        FileSync.Sync(file);
        return checksum;

        void Append(ReadOnlySpan<byte> bytes)
        {
            crc.Append(bytes);
            file.Write(bytes);
        }
    }

    private SnapshotInspection? FindBadKeys(string path, CancellationToken stop)
    {
        using FileStream file = File.OpenRead(path);
        using FileStream second = File.OpenRead(path);
        SnapshotInspection inspection = new(file, context.SnapshotCheck.CreateMemory(stop))
        {
            FindValueEnd = (type, start) =>
            {
                second.Position = start;
                RdbInput input = new(second);
                RdbValueSkipper.Skip(input, type);
                return start + input.Offset;
            },
        };
        bool isParsed;
        try
        {
            inspection.Run(stop);
            isParsed = inspection.HasDeclaredKeys;
        }
        catch (RdbFormatException)
        {
            isParsed = false;
        }
        catch (OutOfMemoryException exception)
        {
            throw new IOException("there is too little memory to look for bad keys", exception);
        }

        // What a later release has written may only be unknown here.
        if (inspection.BadKeys is not [var first, ..] || inspection.IsOfLaterRelease)
            return null;

        return isParsed ? inspection
            : throw new InvalidDataException($"{first.Key}. The file cannot be parsed after it, so it cannot be left out");
    }

    /// <summary>Names the file after its checksum, so that it never replaces the bytes of another value.</summary>
    private string Save(Stream file, BadKey key, FileRange bytes)
    {
        PosixDisk disk = new();
        string full = Path.GetFullPath(directory);
        disk.CreateDirectory(full);
        using RdbOutput header = new(compress: false);
        RdbFile.WriteHeader(header, []);
        RdbFile.WriteDatabase(header, key.Database);
        string unnamed = Path.Combine(full, $"bad-key-{Environment.ProcessId}.tmp");
        ulong checksum = Write(unnamed, header.Written, file, [bytes], [(byte)RdbOpcode.Eof]);
        string path = Path.Combine(full, $"bad-key-{checksum:x16}.bin");
        File.Move(unnamed, path, overwrite: true);
        disk.SyncDirectory(full);
        return path;
    }
}
