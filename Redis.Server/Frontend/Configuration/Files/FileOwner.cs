using System.Buffers.Binary;
using System.Runtime.InteropServices;

namespace Redis.Server.Frontend.Configuration;

/// <summary>Copies file ownership through libc, because .NET has no API for it.</summary>
internal static partial class FileOwner
{
    private const int CurrentDirectory = -100; // AT_FDCWD
    private const uint UserAndGroup = 0x18; // STATX_UID | STATX_GID
    private const uint Unchanged = uint.MaxValue; // -1 makes chown keep the current id

    // The size of struct statx and the offsets of stx_uid and stx_gid, which are the same on every architecture.
    private const int StatusLength = 256;
    private const int UserOffset = 20;
    private const int GroupOffset = 24;

    /// <summary>
    /// Gives a file the owner and group of another file. If the process may not change the owner, this still tries to
    /// set the group, which succeeds if the process belongs to that group.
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
            return; // glibc before 2.28 has no statx
        }

        uint group = BinaryPrimitives.ReadUInt32LittleEndian(status[GroupOffset..]);
        if (Change(to, BinaryPrimitives.ReadUInt32LittleEndian(status[UserOffset..]), group) != 0)
            _ = Change(to, Unchanged, group);
    }

    [LibraryImport("libc", EntryPoint = "statx", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Status(int directory, string path, int flags, uint mask, Span<byte> status);

    [LibraryImport("libc", EntryPoint = "chown", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Change(string path, uint user, uint group);
}
