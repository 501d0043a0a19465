using System.Text;
using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage.Node;

/// <summary>The first frame of a connection between members.</summary>
/// <param name="ClusterId">The sender's cluster.</param>
/// <param name="From">The sender's node id.</param>
/// <param name="To">The node that the sender expects at this address.</param>
/// <param name="Lane">Whether this is the main connection or the extra one for large frames.</param>
internal readonly record struct Greeting(string ClusterId, int From, int To, PeerLane Lane = PeerLane.Main);

/// <summary>A request to change the members. Its receiver need not belong to a cluster yet.</summary>
/// <param name="Change">What to do.</param>
/// <param name="Text">For a join, the address of the new node. Otherwise the cluster id.</param>
/// <param name="Number">For a join, the protocol version of the new node. Otherwise the id of the member.</param>
/// <param name="ClusterName">For a join, the <see cref="RaftNodeOptions.ClusterName"/> of the new node.</param>
/// <param name="Role">The role of a joining node, or the new role of a member.</param>
/// <param name="Offer">
/// The application version of a joining node. It is sent only after <see cref="NodeReply.VersionRequired"/>.
/// </param>
internal readonly record struct MembershipFrame(
    MembershipChange Change, string Text, int Number, string ClusterName = "", MemberRole Role = MemberRole.Voter,
    int Offer = 0)
{
    // Text and Number, by what they mean in a join and in any other request.
    internal string JoinerAddress => Text;

    internal int JoinerProtocol => Number;

    internal string ClusterId => Text;

    internal int MemberId => Number;
}

/// <summary>The result of a greeting or a membership request. The values are part of the wire format.</summary>
internal enum NodeReply : byte
{
    Done = 0,

    /// <summary>The node that was asked belongs to no cluster.</summary>
    NoCluster = 1,

    /// <summary>Another node leads; the text is its address.</summary>
    Redirect = 2,

    /// <summary>The change is in progress or cannot start yet. The sender should retry.</summary>
    Retry = 3,

    /// <summary>The request is refused for good; the text is the reason.</summary>
    Refused = 4,

    /// <summary>The sender has been removed from the cluster.</summary>
    Removed = 5,

    /// <summary>
    /// The reply to a node that looks for a cluster. The text is the replying node's <see cref="BootstrapState"/>, and
    /// the number is 1 if that node is the leader and ready to serve.
    /// </summary>
    State = 6,

    /// <summary>A joining node needs at least the application version in the reply's number.</summary>
    VersionRequired = 7,
}

/// <summary>The reply to a greeting or a membership request.</summary>
/// <param name="Reply">The result.</param>
/// <param name="Text">
/// A reason or an address. After a join, the cluster id. After a greeting, the receiver's application version, unless
/// that is 0.
/// </param>
/// <param name="Number">After a join, the new node id. After a greeting, the receiver's protocol version.</param>
internal readonly record struct NodeAnswer(NodeReply Reply, string Text = "", int Number = 0);

/// <summary>Encodes and decodes the handshake and the membership requests of <see cref="RaftNode{TResult}"/>.</summary>
internal static class NodeCodec
{
    /// <summary>The protocol of this release. <see cref="ClusterProtocol"/> decides which one a cluster uses.</summary>
    public const int NewestProtocol = 11;

    /// <summary>A store's commits name their application version and remove expired keys, and it has a limit.</summary>
    public const int BoundedStoreProtocol = 11;

    /// <summary>The oldest protocol of a peer: that of release 0.15.0. Older stored data opens too.</summary>
    public const int OldestProtocol = 10;

    // The magic number "RFNODE01", which tells this protocol from others.
    private const long Magic = 0x3130_4544_4F4E_4652;

    public static void Write(IFrameQueue queue, in Greeting greeting)
    {
        byte[] cluster = Encoding.UTF8.GetBytes(greeting.ClusterId);
        int length = PeerCodec.HeaderSize + 8 + 4 + 4 + cluster.Length;
        PeerFrame kind = greeting.Lane == PeerLane.Main ? PeerFrame.Greeting : PeerFrame.GreetingForLong;
        queue.Append(length, (Kind: kind, greeting.From, greeting.To, cluster), static (span, in g) =>
            PeerCodec.Begin(span, g.Kind).Put(Magic).Put(g.From).Put(g.To).Put(g.cluster).End());
    }

    public static void Write(IFrameQueue queue, in MembershipFrame request)
    {
        byte[] text = Encoding.UTF8.GetBytes(request.Text);
        byte[] name = Encoding.UTF8.GetBytes(request.ClusterName);
        bool joinsOrRemoves = request.Change is MembershipChange.Join or MembershipChange.Remove;

        // Use the simplest kind of frame that can express the request.
        if (request.Offer > 0)
            WriteVersionedJoin(queue, request, name, text);
        else if (request.Role != MemberRole.Voter || !joinsOrRemoves)
            WriteChangeRequest(queue, request, name, text);
        else if (name.Length > 0)
            WriteNamedJoin(queue, request, name, text);
        else
            WriteJoinOrRemove(queue, request, text);
    }

    private static void WriteVersionedJoin(IFrameQueue queue, in MembershipFrame request, byte[] name, byte[] text) =>
        queue.Append(PeerCodec.HeaderSize + 8 + 1 + 4 + 4 + 4 + name.Length + text.Length, (request, name, text),
            static (span, in q) => PeerCodec.Begin(span, PeerFrame.VersionedJoin)
                .Put(Magic).Put((byte)q.request.Role).Put(q.request.Offer).Put(q.request.Number)
                .Put(q.name.Length).Put(q.name).Put(q.text).End());

    private static void WriteChangeRequest(IFrameQueue queue, in MembershipFrame request, byte[] name, byte[] text) =>
        queue.Append(PeerCodec.HeaderSize + 8 + 1 + 1 + 4 + 4 + name.Length + text.Length, (request, name, text),
            static (span, in q) => PeerCodec.Begin(span, PeerFrame.ChangeRequest)
                .Put(Magic).Put((byte)q.request.Change).Put((byte)q.request.Role).Put(q.request.Number)
                .Put(q.name.Length).Put(q.name).Put(q.text).End());

    private static void WriteNamedJoin(IFrameQueue queue, in MembershipFrame request, byte[] name, byte[] text) =>
        queue.Append(PeerCodec.HeaderSize + 8 + 4 + 4 + name.Length + text.Length, (request.Number, name, text),
            static (span, in q) => PeerCodec.Begin(span, PeerFrame.NamedJoin)
                .Put(Magic).Put(q.Number).Put(q.name.Length).Put(q.name).Put(q.text).End());

    private static void WriteJoinOrRemove(IFrameQueue queue, in MembershipFrame request, byte[] text)
    {
        bool joins = request.Change == MembershipChange.Join;
        int length = PeerCodec.HeaderSize + 8 + 1 + 4 + text.Length;
        queue.Append(length, (Joins: (byte)(joins ? 1 : 0), request.Number, text), static (span, in q) =>
            PeerCodec.Begin(span, PeerFrame.Question).Put(Magic).Put(q.Joins).Put(q.Number).Put(q.text).End());
    }

    /// <summary>
    /// Writes this node's protocol version (<see cref="PeerFrame.ProtocolSpoken"/>), or the oldest version that the
    /// cluster accepts (<see cref="PeerFrame.ProtocolRequired"/>).
    /// </summary>
    public static void WriteProtocol(IFrameQueue queue, PeerFrame kind, int version) =>
        queue.Append(PeerCodec.HeaderSize + 4, (kind, version), static (span, in p) =>
            PeerCodec.Begin(span, p.kind).Put(p.version).End());

    /// <summary>
    /// Reads the protocol version of a peer that has connected to this node from its first frame after the handshake.
    /// Returns 0 if the peer announces none.
    /// </summary>
    public static int ProtocolOf(byte[] firstFrame) =>
        PeerCodec.Kind(firstFrame) == PeerFrame.ProtocolSpoken ? PeerCodec.Open(firstFrame).Int() : 0;

    public static void Write(IFrameQueue queue, PeerFrame kind, in NodeAnswer answer)
    {
        byte[] text = Encoding.UTF8.GetBytes(answer.Text);
        int length = PeerCodec.HeaderSize + 1 + 4 + text.Length;
        queue.Append(length, (kind, answer.Reply, answer.Number, text), static (span, in a) =>
            PeerCodec.Begin(span, a.kind).Put((byte)a.Reply).Put(a.Number).Put(a.text).End());
    }

    /// <summary>Writes this node's address, which follows the handshake.</summary>
    public static void WriteAddress(IFrameQueue queue, string address)
    {
        byte[] text = Encoding.UTF8.GetBytes(address);
        queue.Append(PeerCodec.HeaderSize + text.Length, text, static (span, in t) =>
            PeerCodec.Begin(span, PeerFrame.Address).Put(t).End());
    }

    public static void Write(IFrameQueue queue, in VersionReport report) =>
        queue.Append(PeerCodec.HeaderSize + (3 * 4), report, static (span, in r) =>
            PeerCodec.Begin(span, PeerFrame.VersionReport)
                .Put(r.ReadyVersion).Put(r.Oldest).Put(r.RetiresBefore).End());

    public static void WriteCapacity(IFrameQueue queue, long bytes) =>
        queue.Append(PeerCodec.HeaderSize + 8, bytes, static (span, in b) =>
            PeerCodec.Begin(span, PeerFrame.StoreCapacity).Put(b).End());

    public static VersionReport ReadVersionReport(ref ByteReader reader) =>
        new(ReadyVersion: reader.Int(), Oldest: reader.Int(), RetiresBefore: reader.Int());

    public static string ReadAddress(ref ByteReader reader) => ReadRestAsText(ref reader);

    public static Greeting ReadGreeting(ref ByteReader reader, PeerLane lane)
    {
        CheckMagic(reader.Long());
        int from = reader.Int();
        int to = reader.Int();
        return new Greeting(ReadRestAsText(ref reader), from, to, lane);
    }

    public static MembershipFrame ReadMembershipRequest(ref ByteReader reader, PeerFrame kind)
    {
        CheckMagic(reader.Long());

        (MembershipChange change, MemberRole role) = kind switch
        {
            PeerFrame.ChangeRequest => ((MembershipChange)reader.Byte(), (MemberRole)reader.Byte()),
            PeerFrame.VersionedJoin => (MembershipChange.Join, (MemberRole)reader.Byte()),
            PeerFrame.Question => (ReadJoinOrRemove(ref reader), MemberRole.Voter),
            _ => (MembershipChange.Join, MemberRole.Voter), // NamedJoin
        };
        if (!Enum.IsDefined(role) || change is not (MembershipChange.Join or MembershipChange.Remove
            or MembershipChange.SetRole or MembershipChange.TransferLeadership))
        {
            throw new FormatException("The request is unknown to this release.");
        }

        int offer = kind == PeerFrame.VersionedJoin ? reader.Int() : 0;
        int number = reader.Int();
        string name = kind == PeerFrame.Question ? "" : Encoding.UTF8.GetString(reader.Take(reader.Count(itemSize: 1)));
        return new MembershipFrame(change, ReadRestAsText(ref reader), number, name, role, offer);
    }

    public static NodeAnswer ReadAnswer(ref ByteReader reader)
    {
        NodeReply reply = (NodeReply)reader.Byte();
        int number = reader.Int();
        return new NodeAnswer(reply, ReadRestAsText(ref reader), number);
    }

    private static MembershipChange ReadJoinOrRemove(ref ByteReader reader) =>
        reader.Byte() == 0 ? MembershipChange.Remove : MembershipChange.Join;

    private static string ReadRestAsText(ref ByteReader reader) => Encoding.UTF8.GetString(reader.Rest().Span);

    private static void CheckMagic(long magic)
    {
        if (magic != Magic)
            throw new FormatException("It is not a RaftNode, or one of another version.");
    }
}
