using System.IO.Pipelines;

namespace Raft.Storage.Testing;

/// <summary>One end of an in-memory connection between two nodes of a <see cref="MemoryNetwork"/>.</summary>
internal sealed record MemoryTransport(PipeReader Input, PipeWriter Output) : IDuplexPipe
{
    private static readonly PipeOptions Options = new(
        pauseWriterThreshold: 1024 * 1024, resumeWriterThreshold: 512 * 1024, minimumSegmentSize: Transport.SegmentSize,
        useSynchronizationContext: false);

    public static (MemoryTransport Near, MemoryTransport Far) CreatePair()
    {
        Pipe outgoing = new Pipe(Options);
        Pipe incoming = new Pipe(Options);
        return (new MemoryTransport(incoming.Reader, outgoing.Writer), new(outgoing.Reader, incoming.Writer));
    }
}
