namespace Redis.Server.Engine.Tracking;

/// <summary>Orders keys lexicographically by their bytes, as Redis's radix tree does.</summary>
internal sealed class ByteOrder : IComparer<byte[]>
{
    public static ByteOrder Instance { get; } = new();

    public int Compare(byte[]? x, byte[]? y) => x.AsSpan().SequenceCompareTo(y);
}
