using System.Text;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Notifications about a client, from its node to the leader that runs its requests. The values are part of the wire
/// format.
/// </summary>
internal enum RelayNote : byte
{
    /// <summary>The client has disconnected, so its blocking command ends.</summary>
    End = 1,

    /// <summary>CLIENT UNBLOCK … TIMEOUT.</summary>
    TimeOut = 2,

    /// <summary>CLIENT UNBLOCK … ERROR.</summary>
    Unblock = 3,

    /// <summary>
    /// The client's login, sent before its requests. The frame's usual circuit id field is 0. The real circuit id
    /// and the login follow.
    /// </summary>
    Login = 4,

    /// <summary>The reply to <see cref="RelayFrame.Probe"/> if the client still waits.</summary>
    Waiting = 5,
}

/// <summary>How the leader must treat a request; a read has no flags. The bits are part of the wire format.</summary>
[Flags]
internal enum RelayTraits : byte
{
    None = 0,

    /// <summary>The request needs a log entry.</summary>
    Writes = 1,

    /// <summary>The first WATCH of a transaction, which discards any keys that the circuit still watches.</summary>
    BeginsWatch = 2,

    /// <summary>An EXEC, which depends on the watched keys and ends the watch.</summary>
    EndsWatch = 4,

    /// <summary>A blocking command whose sender answers <see cref="RelayFrame.Probe"/>.</summary>
    MayBlock = 16,

    /// <summary>Its token, if it has one, will be released.</summary>
    ReleasesToken = 32,

    /// <summary>Its client's earlier requests are all answered.</summary>
    BeginsPipeline = 64,

    /// <summary>It follows unanswered requests, which it must not overtake. A retry has neither bit.</summary>
    ContinuesPipeline = 128,
}

/// <summary>The kinds of frame on a relay connection. The values are part of the wire format.</summary>
internal enum RelayFrame : byte
{
    Requests = 10,
    Reply = 11,
    Note = 12,

    /// <summary>Asks whether a circuit's client still waits, before the elements reserved for it are popped.</summary>
    Probe = 18,
}

internal readonly record struct RelayedRequest(RelayTraits Traits, ReadOnlyMemory<byte> Bytes);

/// <summary>
/// Encodes the frames of a relay connection, over which a node relays its clients' requests to a leader and receives
/// the replies. A circuit is one client's sequence of requests. The requests are numbered from 1, and each reply
/// carries the number of its request.
/// </summary>
internal static class RelayCodec
{
    // A frame begins with the length of its remainder (4 bytes) and its kind (1 byte), as PeerReader expects. A
    // request begins with its traits (1 byte) and its length (4 bytes).
    private const int HeaderSize = 4 + 1;
    private const int RequestHeaderSize = 1 + 4;
    private const int CircuitSize = sizeof(long);
    private const int NoteSize = HeaderSize + CircuitSize + sizeof(RelayNote);
    private const long NoCircuit = 0;
    private const byte AbandonmentMark = 1;

    public static RelayFrame KindOf(ReadOnlyMemory<byte> frame) => (RelayFrame)frame.Span[HeaderSize - 1];

    /// <summary>Writes consecutive requests of one circuit, with the client's RESP version and user.</summary>
    public static void WriteRequests(SendQueue queue, long circuit, int protocolVersion, string user,
        List<RelayedRequest> requests)
    {
        byte[] name = Encoding.UTF8.GetBytes(user);

        // The circuit, the RESP version, the user's name after its length, and the number of requests.
        int length = checked(HeaderSize + CircuitSize + sizeof(byte) + sizeof(int) + name.Length + sizeof(int));
        foreach (RelayedRequest request in requests)
            length = checked(length + RequestHeaderSize + request.Bytes.Length);

        queue.Append(length, (circuit, protocolVersion, name, requests), static (span, in f) =>
        {
            ByteWriter writer = Begin(span, RelayFrame.Requests, span.Length).Put(f.circuit)
                .Put((byte)f.protocolVersion).Put(f.name.Length).Put(f.name).Put(f.requests.Count);
            foreach (RelayedRequest request in f.requests)
                writer = writer.Put((byte)request.Traits).Put(request.Bytes.Length).Put(request.Bytes.Span);

            writer.End();
        });
    }

    /// <summary>
    /// Parses a Requests frame. The requests are slices of the frame's buffer, and are valid only as long as that
    /// buffer.
    /// </summary>
    public static (long Circuit, int ProtocolVersion, string User) ReadRequests(
        ReadOnlyMemory<byte> frame, List<RelayedRequest> requests)
    {
        ByteReader reader = new(frame.Span, HeaderSize);
        long circuit = reader.Long();
        int version = reader.Byte();
        string user = Encoding.UTF8.GetString(reader.Take(reader.Int()));
        requests.Clear();
        for (int left = reader.Count(RequestHeaderSize); left > 0; left--)
        {
            RelayTraits traits = (RelayTraits)reader.Byte();
            int length = reader.Int();
            int start = frame.Length - reader.Remaining;
            _ = reader.Take(length);
            if (length == 0)
                throw new FormatException("A relayed request without content.");

            requests.Add(new RelayedRequest(traits, frame.Slice(start, length)));
        }

        return (circuit, version, user);
    }

    /// <summary>
    /// Writes a reply without copying it. The header and the reply stay adjacent, because only the apply thread writes
    /// to this queue.
    /// </summary>
    public static void WriteReply(SendQueue queue, long circuit, long number, RespWriter reply)
    {
        const int prefixSize = HeaderSize + CircuitSize + sizeof(long);
        queue.Append(prefixSize, (circuit, number, Length: checked(prefixSize + reply.Length)), static (span, in r) =>
            Begin(span, RelayFrame.Reply, r.Length).Put(r.circuit).Put(r.number).End());
        reply.MoveTo(new ReplyQueue(queue));
    }

    public static (long Circuit, long Number, ReadOnlyMemory<byte> Reply) ReadReply(ReadOnlyMemory<byte> frame)
    {
        ByteReader reader = new(frame.Span, HeaderSize);
        return (reader.Long(), reader.Long(), frame[^reader.Remaining..]);
    }

    public static void WriteNote(SendQueue queue, long circuit, RelayNote note) => queue.Append(
        NoteSize,
        (circuit, note),
        static (span, in n) => Begin(span, RelayFrame.Note, span.Length).Put(n.circuit).Put((byte)n.note).End());

    /// <summary>
    /// Ends a circuit whose requests have timed out. The trailing byte distinguishes this from an ordinary End note,
    /// after which the client's pending writes must still run.
    /// </summary>
    public static void WriteAbandonment(SendQueue queue, long circuit) => queue.Append(
        NoteSize + 1,
        circuit,
        static (span, in id) =>
            Begin(span, RelayFrame.Note, span.Length).Put(id).Put((byte)RelayNote.End).Put(AbandonmentMark).End());

    public static bool IsAbandonment(ReadOnlyMemory<byte> note) =>
        note.Span[(HeaderSize + CircuitSize)..] is [(byte)RelayNote.End, AbandonmentMark, ..];

    public static void WriteProbe(SendQueue queue, long circuit) => queue.Append(
        HeaderSize + CircuitSize,
        circuit,
        static (span, in id) => Begin(span, RelayFrame.Probe, span.Length).Put(id).End());

    public static long ReadProbe(ReadOnlyMemory<byte> frame) => new ByteReader(frame.Span, HeaderSize).Long();

    public static void WriteLogin(SendQueue queue, long circuit, RemoteLogin login)
    {
        byte[][] texts = [Encoding.UTF8.GetBytes(login.User), Encoding.UTF8.GetBytes(login.Password),
            Encoding.UTF8.GetBytes(login.Permissions)];
        queue.Append(NoteSize + CircuitSize + texts.Sum(text => sizeof(int) + text.Length), (circuit, texts),
            static (span, in n) =>
        {
            ByteWriter writer = Begin(span, RelayFrame.Note, span.Length).Put(NoCircuit).Put((byte)RelayNote.Login)
                .Put(n.circuit);
            foreach (byte[] text in n.texts)
                writer = writer.Put(text.Length).Put(text);

            writer.End();
        });
    }

    /// <summary>Reads the fields of a login note that follow those of <see cref="ReadNote"/>.</summary>
    public static (long Circuit, RemoteLogin Login) ReadLogin(ReadOnlyMemory<byte> frame)
    {
        ByteReader reader = new(frame.Span, NoteSize);
        long circuit = reader.Long();
        string user = Encoding.UTF8.GetString(reader.Take(reader.Int()));
        string password = Encoding.UTF8.GetString(reader.Take(reader.Int()));
        string permissions = Encoding.UTF8.GetString(reader.Take(reader.Int()));
        return (circuit, new RemoteLogin(user, password, permissions));
    }

    public static (long Circuit, RelayNote Note) ReadNote(ReadOnlyMemory<byte> frame)
    {
        ByteReader reader = new(frame.Span, HeaderSize);
        return (reader.Long(), (RelayNote)reader.Byte());
    }

    private static ByteWriter Begin(Span<byte> span, RelayFrame kind, int frameLength) =>
        new ByteWriter(span).Put(frameLength - sizeof(int)).Put((byte)kind);
}
