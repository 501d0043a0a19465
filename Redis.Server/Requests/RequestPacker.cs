using System.Runtime.InteropServices;
using Raft.Storage;

namespace Redis.Server;

/// <summary>Copies requests of clients out of the network's buffers, as the payloads of entries.</summary>
internal sealed class RequestPacker(PayloadPacker packer)
{
    // Copying this much takes longer than a step may.
    private const int Large = 1024 * 1024;

    private static readonly int NameSize = NamedPayload.Names.HeaderSize;

    /// <summary>
    /// Copies a large request ahead of the step that takes it, and leaves room for a name in front. Any thread.
    /// </summary>
    public static void CopyIfLarge(ref StagedRequest request)
    {
        if (request.Bytes.Length >= Large)
        {
            byte[] copy = GC.AllocateUninitializedArray<byte>(NameSize + LengthOf(request));
            Write(copy.AsSpan(NameSize), request);
            request = request with { Bytes = copy.AsMemory(NameSize), IsCopied = true, Database = 0, Header = null };
        }
    }

    /// <summary>Copies a request, with its header and its database before it.</summary>
    public ReadOnlyMemory<byte> Pack(in StagedRequest request)
    {
        if (request.IsCopied)
            return request.Bytes;

        int length = LengthOf(request);
        PayloadBlock block = packer.BlockFor(length);
        Write(block.FreeMemory.Span, request);
        return block.Advance(length);
    }

    /// <summary>The same, with the run of this node as its name (<see cref="NamedPayload"/>).</summary>
    public ReadOnlyMemory<byte> PackNamed(in StagedRequest request, long run)
    {
        if (request.IsCopied && MemoryMarshal.TryGetArray(request.Bytes, out ArraySegment<byte> copy))
        {
            int start = copy.Offset - NameSize;
            NamedPayload.Names.WriteHeader(copy.Array.AsSpan(start), run);
            return copy.Array.AsMemory(start, copy.Count + NameSize);
        }

        int length = NameSize + LengthOf(request);
        PayloadBlock block = packer.BlockFor(length);
        NamedPayload.Names.WriteHeader(block.FreeMemory.Span, run);
        Write(block.FreeMemory.Span[NameSize..], request);
        return block.Advance(length);
    }

    /// <inheritdoc cref="PayloadPacker.Settle"/>
    public void Settle() => packer.Settle();

    private static int LengthOf(in StagedRequest request) => (request.Header?.Length ?? 0)
        + (request.Database == 0 ? request.Bytes.Length : DatabasePayload.LengthOf(request.Bytes.Length));

    private static void Write(Span<byte> to, in StagedRequest request)
    {
        if (request.Header is { } header)
        {
            header.CopyTo(to);
            to = to[header.Length..];
        }

        if (request.Database == 0)
            request.Bytes.Span.CopyTo(to);
        else
            DatabasePayload.Write(to, request.Database, request.Bytes.Span);
    }
}
