using System.Formats.Tar;
using Raft.Storage.Disk;

namespace Raft.Storage.Node;

/// <summary>A temporary directory for the files of one snapshot. The snapshot stores them as a tar archive.</summary>
internal sealed class StagingDirectory : IDisposable
{
    // A restored link would let a write to one file change another, and not every file system has links.
    private static readonly TarWriterOptions SeparateFiles = new() { HardLinkMode = TarHardLinkMode.CopyContents };

    /// <param name="parent">The directory in which it is created; null for the system's temporary directory.</param>
    public StagingDirectory(string? parent)
    {
        Path = parent is null
            ? Directory.CreateTempSubdirectory("raft-").FullName
            : Directory.CreateDirectory(System.IO.Path.Combine(parent, System.IO.Path.GetRandomFileName())).FullName;
        PrivateFile.Restrict(Path); // the state machine chooses the modes of the files in it
    }

    public string Path { get; }

    /// <summary>Deletes a directory with its content, if that is possible.</summary>
    public static void Delete(string path)
    {
        try
        {
            if (Directory.Exists(path))
                Directory.Delete(path, recursive: true);
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            // A leftover directory only takes space. The node tries to delete it again at its next start.
        }
    }

    public void Pack(Stream archive) =>
        TarFile.CreateFromDirectory(Path, archive, includeBaseDirectory: false, SeparateFiles);

    public void Unpack(Stream archive)
    {
        // The archive of an empty directory has no bytes.
        if (!archive.CanSeek || archive.Length > 0)
            TarFile.ExtractToDirectory(archive, Path, overwriteFiles: false);
    }

    public void Dispose() => Delete(Path);
}
