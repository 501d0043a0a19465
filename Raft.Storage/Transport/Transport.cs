using System.IO.Pipelines;
using System.Net;
using System.Net.Sockets;
using System.Runtime.CompilerServices;
using Raft.Storage.Links;

namespace Raft.Storage.LowLevel;

/// <summary>
/// An open connection, as an <see cref="IDuplexPipe"/>: TCP, a Unix socket, TLS, or a pipe that the application
/// supplies. One read and one write may be pending at a time; <see cref="Close"/> aborts both.
/// </summary>
internal abstract class Transport : IDuplexPipe, ISendTarget
{
    /// <summary>The size of the segments that the pipe of a socket receives into.</summary>
    internal const int SegmentSize = 16 * 1024;

    // With zero-byte reads, an idle connection holds no buffer, neither in the pipe nor in SslStream.
    private static readonly StreamPipeReaderOptions ReaderOptions =
        new(bufferSize: SegmentSize, leaveOpen: true, useZeroByteReads: true);

    private static readonly StreamPipeWriterOptions WriterOptions = new(leaveOpen: true);

    /// <summary>The incoming bytes. Use either this or <see cref="Reader"/> on a connection, not both.</summary>
    public abstract PipeReader Input { get; }

    /// <summary>The outgoing bytes.</summary>
    public abstract PipeWriter Output { get; }

    /// <summary>
    /// Reads <see cref="Input"/> for parsers that need contiguous bytes. When a connection switches protocols after a
    /// handshake, both parsers use this same reader, so bytes that arrive together with the handshake are not lost.
    /// </summary>
    public TransportReader Reader => field ??= new TransportReader(this);

    /// <summary>
    /// Whether frames are sent with checksums from here on. Only those of the handshake between two nodes have none.
    /// </summary>
    internal bool HasFrameChecksums { get; set; }

    /// <summary>Where frames for another node are sent.</summary>
    internal ISendTarget Frames => field ??= new FrameSender(this);

    /// <summary>The peer's address, or null if it is unknown.</summary>
    public virtual EndPoint? Remote => null;

    /// <summary>The local address, or null if it is unknown.</summary>
    public virtual EndPoint? Local => null;

    /// <summary>The socket's file descriptor, or -1 if there is no socket.</summary>
    public virtual long Handle => -1;

    /// <summary>Whether the connection uses TLS.</summary>
    public virtual bool IsEncrypted => false;

    /// <summary>Whether the peer presented a certificate from a trusted authority.</summary>
    public virtual bool HasPeerCertificate => false;

    /// <summary>Takes ownership of a socket that was just accepted, and passes its transport to a callback.</summary>
    /// <param name="socket">The socket.</param>
    /// <param name="onAccepted">Called in the order in which the sockets were accepted. Must not block or
    /// throw.</param>
    public static void Accept(Socket socket, Action<Transport> onAccepted) => SocketLoop.Register(socket, onAccepted);

    /// <inheritdoc/>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    public virtual async ValueTask SendAsync(ReadOnlyMemory<byte> bytes)
    {
        FlushResult result = await Output.WriteAsync(bytes).ConfigureAwait(false);
        if (result.IsCanceled || result.IsCompleted)
            throw new IOException("the connection was closed");
    }

    /// <summary>
    /// Aborts the connection if sent data stays unacknowledged for this long (TCP_USER_TIMEOUT). Without it, TCP
    /// retransmits for many minutes before it reports a dead peer.
    /// </summary>
    public virtual void SetUserTimeout(TimeSpan timeout)
    {
    }

    /// <summary>
    /// Shuts down both directions gracefully: the peer reads all that was sent, and the local reader sees the end of
    /// the stream. <see cref="Close"/> during a pending read would reset the connection instead. Thread-safe and
    /// idempotent.
    /// </summary>
    public abstract void Shutdown();

    /// <summary>
    /// Like <see cref="Shutdown"/>, but goes on receiving if the transport can. Bytes that reach a socket which no
    /// longer receives reset the connection, and the peer may then miss the last that was sent.
    /// </summary>
    public virtual void ShutdownSend() => Shutdown();

    /// <summary>Closes the connection immediately; pending operations fail. Thread-safe and idempotent.</summary>
    public abstract void Close();

    internal virtual ValueTask<ReadResult> ReadAsync() => Input.ReadAsync();

    /// <summary>Called when <see cref="Reader"/> no longer uses the pipe or its memory.</summary>
    internal virtual void OnReaderCompleted() => Input.Complete();

    private protected static PipeReader CreateInput(Stream stream) => PipeReader.Create(stream, ReaderOptions);

    private protected static PipeWriter CreateOutput(Stream stream) => PipeWriter.Create(stream, WriterOptions);
}
