using System.Text;
using Raft.Core;

namespace Raft.Storage;

/// <summary>The first words on a connection: who is there, and whom it looks for.</summary>
/// <param name="ClusterId">Both belong to it.</param>
/// <param name="From">Who.</param>
/// <param name="To">Whom.</param>
/// <param name="Lane">What the connection is for. Nodes before <see cref="NodeCodec.Version"/> 2 know but one.</param>
internal readonly record struct Greeting(string ClusterId, int From, int To, PeerLane Lane = PeerLane.Main);

/// <summary>Asks a node, which may belong to no cluster, to change the members.</summary>
/// <param name="Joins">A node with an empty disk wants to join; otherwise one has to go.</param>
/// <param name="Address">Where the node is that joins.</param>
/// <param name="NodeId">The node that has to go.</param>
internal readonly record struct MembershipQuestion(bool Joins, string Address, int NodeId);

/// <summary>How a question about members, or a greeting, was answered. On the wire: the numbers never change.</summary>
internal enum NodeReply : byte
{
    Done = 0,

    /// <summary>The node that was asked belongs to no cluster.</summary>
    NoCluster = 1,

    /// <summary>Another one leads: its address is the text.</summary>
    Elsewhere = 2,

    /// <summary>It is under way, or cannot begin yet: ask again.</summary>
    Later = 3,

    /// <summary>It will never be done; the text says why.</summary>
    Refused = 4,

    /// <summary>The cluster goes on without the node that asked.</summary>
    Removed = 5,
}

/// <param name="Reply">What.</param>
/// <param name="Text">The reason, an address, or for a node that joined its cluster.</param>
/// <param name="Number">For a node that joined: its id. For one that greeted: the <see cref="NodeCodec.Version"/> here.</param>
internal readonly record struct NodeAnswer(NodeReply Reply, string Text = "", int Number = 0);

/// <summary>What nodes say to each other beside Raft's messages (<see cref="PeerCodec"/>). Pure functions.</summary>
internal static class NodeCodec
{
    /// <summary>
    /// What nodes say to each other. 0: releases up to 0.2.0, which do not say a version. 2: knows names in entries
    /// (<see cref="EntryNames"/>), connections for long frames, and where a node says that it is.
    /// </summary>
    public const int Version = 2;

    // "RFNODE01": another program, or another version of the format, sends something else.
    private const long Mark = 0x3130_4544_4F4E_4652;

    public static void Write(IFrameQueue queue, in Greeting greeting)
    {
        byte[] cluster = Encoding.UTF8.GetBytes(greeting.ClusterId);
        int length = PeerCodec.HeaderSize + 8 + 4 + 4 + cluster.Length;
        PeerFrame kind = greeting.Lane == PeerLane.Main ? PeerFrame.Greeting : PeerFrame.GreetingForLong;
        queue.Append(length, (Kind: kind, greeting.From, greeting.To, cluster), static (span, in g) =>
            PeerCodec.Begin(span, g.Kind).Put(Mark).Put(g.From).Put(g.To).Put(g.cluster).End());
    }

    public static void Write(IFrameQueue queue, in MembershipQuestion question)
    {
        byte[] address = Encoding.UTF8.GetBytes(question.Address);
        int length = PeerCodec.HeaderSize + 8 + 1 + 4 + address.Length;
        queue.Append(length, (Joins: (byte)(question.Joins ? 1 : 0), question.NodeId, address), static (span, in q) =>
            PeerCodec.Begin(span, PeerFrame.Question).Put(Mark).Put(q.Joins).Put(q.NodeId).Put(q.address).End());
    }

    public static void Write(IFrameQueue queue, PeerFrame kind, in NodeAnswer answer)
    {
        byte[] text = Encoding.UTF8.GetBytes(answer.Text);
        int length = PeerCodec.HeaderSize + 1 + 4 + text.Length;
        queue.Append(length, (kind, answer.Reply, answer.Number, text), static (span, in a) =>
            PeerCodec.Begin(span, a.kind).Put((byte)a.Reply).Put(a.Number).Put(a.text).End());
    }

    /// <summary>A follower passes a proposal on.</summary>
    public static void WriteProposal(IFrameQueue queue, long number, byte[] payload) =>
        queue.Append(PeerCodec.HeaderSize + 8 + payload.Length, (number, payload), static (span, in p) =>
            PeerCodec.Begin(span, PeerFrame.Proposal).Put(p.number).Put(p.payload).End());

    /// <summary>Whether the leader took it, and as which entry.</summary>
    public static void WriteTaken(IFrameQueue queue, long number, ProposeResult result, EntryId id) =>
        queue.Append(PeerCodec.HeaderSize + 8 + 1 + 16, (number, result, id), static (span, in t) =>
            PeerCodec.Begin(span, PeerFrame.ProposalTaken).Put(t.number).Put((byte)t.result).Put(t.id).End());

    /// <summary>Where this node is, behind a greeting.</summary>
    public static void WritePlace(IFrameQueue queue, string address)
    {
        byte[] text = Encoding.UTF8.GetBytes(address);
        queue.Append(PeerCodec.HeaderSize + text.Length, text, static (span, in t) =>
            PeerCodec.Begin(span, PeerFrame.Place).Put(t).End());
    }

    public static string ReadPlace(ref ByteReader reader) => Text(ref reader);

    public static Greeting ReadGreeting(ref ByteReader reader, PeerLane lane)
    {
        CheckMark(reader.Long());
        (int from, int to) = (reader.Int(), reader.Int());
        return new Greeting(Text(ref reader), from, to, lane);
    }

    public static MembershipQuestion ReadQuestion(ref ByteReader reader)
    {
        CheckMark(reader.Long());
        (bool joins, int nodeId) = (reader.Byte() != 0, reader.Int());
        return new MembershipQuestion(joins, Text(ref reader), nodeId);
    }

    public static NodeAnswer ReadAnswer(ref ByteReader reader)
    {
        (NodeReply reply, int number) = ((NodeReply)reader.Byte(), reader.Int());
        return new NodeAnswer(reply, Text(ref reader), number);
    }

    private static string Text(ref ByteReader reader) => Encoding.UTF8.GetString(reader.Rest().Span);

    private static void CheckMark(long mark)
    {
        if (mark != Mark)
            throw new FormatException("It is not a RaftNode, or one of another version.");
    }
}
