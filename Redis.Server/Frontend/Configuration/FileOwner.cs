using System.Buffers.Binary;
using System.Runtime.InteropServices;

namespace Redis.Server.Frontend;

/// <summary>Owner and group of files, for which the base library has no name.</summary>
internal static partial class FileOwner
{
    private const int CurrentDirectory = -100;
    private const uint UserAndGroup = 0x18;
    private const uint Unchanged = uint.MaxValue;

    // struct statx is the same on every architecture: stx_uid and stx_gid stand here.
    private const int StatusLength = 256;
    private const int UserAt = 20;
    private const int GroupAt = 24;

    /// <summary>
    /// Gives a file the owner and group of another. A process that may not give files away sets the group if it belongs
    /// to it.
    /// </summary>
    public static void Copy(string from, string to)
    {
        if (!OperatingSystem.IsLinux())
            return;

        Span<byte> status = stackalloc byte[StatusLength];
        try
        {
            if (Status(CurrentDirectory, from, 0, UserAndGroup, status) != 0)
                return;
        }
        catch (EntryPointNotFoundException)
        {
            return; // a C library of before 2018
        }

        uint group = BinaryPrimitives.ReadUInt32LittleEndian(status[GroupAt..]);
        if (Change(to, BinaryPrimitives.ReadUInt32LittleEndian(status[UserAt..]), group) != 0)
            _ = Change(to, Unchanged, group);
    }

    [LibraryImport("libc", EntryPoint = "statx", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Status(int directory, string path, int flags, uint mask, Span<byte> status);

    [LibraryImport("libc", EntryPoint = "chown", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Change(string path, uint user, uint group);
}
