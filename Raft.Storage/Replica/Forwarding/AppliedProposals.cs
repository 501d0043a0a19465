using System.Buffers.Binary;
using System.ComponentModel;
using System.Diagnostics.CodeAnalysis;
using Raft.Core;

namespace Raft.Storage.LowLevel;

/// <summary>
/// Records which proposals have been applied. A proposal is identified by a session and a sequence number. The table
/// holds the latest applied sequence number of each node's recent sessions. It is replicated state, and belongs in
/// every snapshot. A node that receives a snapshot instead of entries learns from the table which of its proposals took
/// effect, and resends the rest.
/// </summary>
/// <remarks>
/// Remembering one session per node is not enough. Suppose a node restarts, and a delayed proposal of its old session
/// is applied after proposals of its new session. Session ids have no order, so the old session would replace the new
/// one in the table. The node would then resend writes that were already applied.
/// </remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
[Experimental(LowLevelApi.Id)]
public sealed class AppliedProposals
{
    internal const int SessionsPerNode = 64;

    private const int RecordSize = 2 * sizeof(long);

    // For each node, the least recently applied session first.
    private readonly SortedDictionary<int, List<ProposalId>> _sessions = [];

    /// <summary>Whether any proposal is recorded.</summary>
    internal bool HasRecords => _sessions.Count > 0;

    /// <summary>
    /// Records an applied entry. Call it for every entry; those without a sequence number (0 or less) are ignored.
    /// </summary>
    public void Add(long session, long sequence)
    {
        if (sequence <= 0)
            return;

        int node = ProposalHeader.NodeOf(session);
        if (!_sessions.TryGetValue(node, out List<ProposalId>? sessions))
        {
            sessions = [];
            _sessions.Add(node, sessions);
        }

        int index = IndexOf(sessions, session);
        if (index >= 0)
            sessions.RemoveAt(index);
        else if (sessions.Count == SessionsPerNode)
            sessions.RemoveAt(0); // evicts the least recently applied session

        sessions.Add(new ProposalId(session, sequence));
    }

    /// <summary>Drops the sessions of removed nodes. Call it when a configuration entry is applied.</summary>
    internal void ForgetRemoved(ClusterConfiguration members) => _sessions.ForgetRemoved(members);

    /// <summary>
    /// Returns an upper bound for a session's applied sequence numbers. This is normally the latest applied number, or
    /// 0 if there is none. It is <see cref="long.MaxValue"/> if the session may have been evicted.
    /// </summary>
    internal long Latest(long session)
    {
        if (!_sessions.TryGetValue(ProposalHeader.NodeOf(session), out List<ProposalId>? sessions))
            return 0;

        int index = IndexOf(sessions, session);
        if (index >= 0)
            return sessions[index].Sequence;

        return sessions.Count == SessionsPerNode ? long.MaxValue : 0;
    }

    /// <summary>
    /// Encodes the table: each session and its sequence number, 8 bytes each, little-endian. A node's most recently
    /// applied session comes last. Release 0.2.0 needs that order, because it retains only each node's last record.
    /// </summary>
    public byte[] Encode()
    {
        byte[] bytes = new byte[_sessions.Values.Sum(static sessions => sessions.Count) * RecordSize];
        int place = 0;
        foreach ((long session, long sequence) in _sessions.Values.SelectMany(static sessions => sessions))
        {
            BinaryPrimitives.WriteInt64LittleEndian(bytes.AsSpan(place++ * sizeof(long)), session);
            BinaryPrimitives.WriteInt64LittleEndian(bytes.AsSpan(place++ * sizeof(long)), sequence);
        }

        return bytes;
    }

    /// <summary>Replaces the table by one from <see cref="Encode"/>.</summary>
    /// <exception cref="FormatException">The bytes are malformed.</exception>
    public void Restore(ReadOnlySpan<byte> encoded)
    {
        _sessions.Clear();
        if (encoded.Length % RecordSize != 0)
            throw new FormatException("the latest proposals cannot be read");

        for (; !encoded.IsEmpty; encoded = encoded[RecordSize..])
        {
            Add(BinaryPrimitives.ReadInt64LittleEndian(encoded),
                BinaryPrimitives.ReadInt64LittleEndian(encoded[sizeof(long)..]));
        }
    }

    private static int IndexOf(List<ProposalId> sessions, long session)
    {
        int index = sessions.Count - 1;
        while (index >= 0 && sessions[index].Session != session)
            index--;

        return index;
    }
}
