using System.ComponentModel;
using NUnit.Framework;

namespace Redis.Server.Tests.Harness;

/// <summary>A directory on its own file system of a few megabytes. Creating one requires root.</summary>
internal sealed class SmallDisk : IDisposable
{
    private readonly string? _image;
    private bool _isFrozen;

    private SmallDisk(string path, string? image) => (Path, _image) = (path, image);

    public string Path { get; }

    /// <summary>Creates an in-memory file system, or ignores the test with the reason if that is impossible.</summary>
    public static SmallDisk Mount(int megabytes)
    {
        SmallDisk? disk = TryMount(megabytes, out string failure);
        if (disk is null)
            Assert.Ignore($"A small file system could not be mounted, which takes root: {failure}");
        return disk!;
    }

    /// <summary>Returns null and the reason if no file system can be created.</summary>
    public static SmallDisk? TryMount(int megabytes, out string failure)
    {
        string path = Directory.CreateTempSubdirectory("redis-raft-disk").FullName;
        failure = Run("mount", "-t", "tmpfs", "-o", $"size={megabytes}m", "tmpfs", path) ?? "";
        if (failure.Length == 0)
            return new SmallDisk(path, image: null);
        Directory.Delete(path);
        return null;
    }

    /// <summary>
    /// Creates an ext4 file system in a file, which can be frozen. Ignores the test with the reason if that is
    /// impossible.
    /// </summary>
    public static SmallDisk MountImage(int megabytes)
    {
        string path = Directory.CreateTempSubdirectory("redis-raft-disk").FullName;
        string image = $"{path}.img";
        using (FileStream file = File.Create(image))
            file.SetLength((long)megabytes << 20);
        if ((Run("mkfs.ext4", "-q", "-F", image) ?? Run("mount", "-o", "loop", image, path)) is { } failure)
        {
            Directory.Delete(path);
            File.Delete(image);
            Assert.Ignore($"A file system could not be made in a file, which takes root, a loop device and mkfs.ext4: {failure}");
        }

        return new SmallDisk(path, image);
    }

    /// <summary>Blocks all writes until <see cref="Thaw"/>.</summary>
    public void Freeze()
    {
        if (Run("fsfreeze", "--freeze", Path) is { } failure)
            Assert.Ignore($"The file system could not be frozen: {failure}");
        _isFrozen = true;
    }

    public void Thaw()
    {
        if (_isFrozen && Run("fsfreeze", "--unfreeze", Path) is { } failure)
            throw new InvalidOperationException($"{Path} is still frozen: {failure}");
        _isFrozen = false;
    }

    /// <summary>Fills the disk with a file, leaving the given free space.</summary>
    public void FillUpTo(int freeKilobytes) => Take(new DriveInfo(Path).AvailableFreeSpace - (freeKilobytes * 1024L));

    public void Take(long bytes) =>
        File.WriteAllBytes(System.IO.Path.Combine(Path, "other"), new byte[Math.Max(0, bytes)]);

    public void Resize(int megabytes) => Remount($"size={megabytes}m");

    public void Remount(string option)
    {
        if (Run("mount", "-o", $"remount,{option}", Path) is { } failure)
            throw new InvalidOperationException($"mount -o remount,{option} failed: {failure}");
    }

    public void Dispose()
    {
        if (Run("umount", Path) is { } failure)
        {
            TestContext.Out.WriteLine($"{Path} is still mounted: {failure}");
            return;
        }

        Directory.Delete(Path, recursive: true);
        if (_image is not null)
            File.Delete(_image);
    }

    /// <summary>Returns null on success, otherwise the command's output.</summary>
    private static string? Run(string program, params string[] arguments)
    {
        try
        {
            (int code, string said) = ExternalProcess.Run(program, arguments);
            return code == 0 ? null : said.Trim();
        }
        catch (Win32Exception exception)
        {
            return exception.Message;
        }
    }
}
