namespace Raft.Core.Tests.Harness;

/// <summary>What a file system's repair, an interrupted copy or an operator may do to a stopped node's file.</summary>
internal enum FileFault
{
    Missing,
    Empty,
    CutShort,

    /// <summary>It keeps its size, but has only zeros from some offset on.</summary>
    ZeroedTail,

    /// <summary>It is as it was at an earlier time.</summary>
    Older,

    /// <summary>It is another node's.</summary>
    Foreign,
}

internal static class FileFaults
{
    /// <summary>The content of a file after a fault; null if there is no file.</summary>
    /// <param name="fault">The fault.</param>
    /// <param name="content">The intact content.</param>
    /// <param name="at">The offset from which it is cut or zeroed.</param>
    /// <param name="older">Its earlier content, if it existed then.</param>
    /// <param name="foreign">Another node's file of that name, if there is one.</param>
    public static byte[]? Apply(this FileFault fault, byte[] content, int at, byte[]? older, byte[]? foreign) =>
        fault switch
        {
            FileFault.Missing => null,
            FileFault.Empty => [],
            FileFault.CutShort => content[..at],
            FileFault.ZeroedTail => [.. content.AsSpan(..at), .. new byte[content.Length - at]],
            FileFault.Older => older,
            FileFault.Foreign => foreign,
            _ => throw new ArgumentOutOfRangeException(nameof(fault)),
        };
}
