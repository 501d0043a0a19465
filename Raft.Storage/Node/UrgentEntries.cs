using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>
/// On a leader, lets all followers apply certain entries as early as a proposer applies its own. Otherwise they learn
/// of a commit only with the next entry, or after a pause, and a store's next turn waits for that. Used under the
/// consensus lock.
/// </summary>
/// <param name="kind">The first byte of those entries.</param>
internal sealed class UrgentEntries(byte kind)
{
    private bool _isAppended;
    private long _committedIndex;

    public void OnAppending(ReadOnlySpan<byte> payload) => _isAppended |= payload.StartsWith(kind);

    public void OnCommitted(in LogEntry entry)
    {
        if (entry.Type == EntryType.Application && entry.Payload.Span.StartsWith(kind))
            _committedIndex = entry.Index;
    }

    public void OnStepCompleted(RaftServer server)
    {
        // A follower that has got an announcement commits by itself. That works only with up to three voters.
        bool needsCommitIndex = _committedIndex > server.AnnouncedIndex;
        bool needsAnnouncement = _isAppended;
        _committedIndex = 0;
        _isAppended = false;
        if (server.Role != RaftRole.Leader || !(needsAnnouncement || needsCommitIndex))
            return;

        foreach (Member member in server.Configuration.Members)
        {
            if (needsAnnouncement)
                server.AnnounceSync(member.Id);

            if (needsCommitIndex)
                server.TellCommitted(member.Id);
        }
    }
}
