namespace Raft.Storage.Disk;

/// <summary>Something that a member had made durable, and that its files no longer hold.</summary>
/// <param name="File">The path of the file that is missing, short or old.</param>
/// <param name="Offset">Where the loss begins in it.</param>
/// <param name="Text">A sentence for the operator.</param>
internal sealed record Loss(string File, long Offset, string Text);
