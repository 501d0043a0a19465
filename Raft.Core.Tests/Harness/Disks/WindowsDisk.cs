using Raft.Storage;

namespace Raft.Core.Tests.Harness;

/// <summary>Refuses to rename over a file, as Windows does while that file is open.</summary>
internal sealed class WindowsDisk(IDisk disk) : DelegatingDisk(disk)
{
    public override void Rename(string from, string to)
    {
        if (Exists(to))
            throw new UnauthorizedAccessException("Access to the path is denied.");

        base.Rename(from, to);
    }
}
