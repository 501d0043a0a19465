using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Execution;

/// <summary>
/// Applies the log entries that the servers propose themselves, as opposed to clients' commands and transactions. The
/// first byte of a payload gives its kind, and modules can register further kinds.
/// </summary>
internal sealed class InternalEntryRunner(CommandContext context, CommandRunner runner)
{
    public void Apply(ReadOnlySpan<byte> payload)
    {
        switch (payload[0])
        {
            case EntryPayload.Tick:
                break; // only its timestamp matters
            case EntryPayload.Unblock:
                ApplyUnblock(payload);
                break;
            case EntryPayload.Claim: // a blocked client takes the element that was reserved for it
                runner.BookkeepingEntries++; // a statistic for INFO
                ClaimPayload.Apply(payload, context);
                break;
            case EntryPayload.SessionEnded:
                ApplySessionEnded(payload);
                break;
            case EntryPayload.ScriptAnswer:
                break; // the waiting script read this entry as soon as it was committed
            case EntryPayload.Options:
                ApplyOptions(DataOptionsCodec.Decode(payload[1..]));
                break;
            case EntryPayload.Version when payload[1] <= GroupVersion.Newest:
                RaiseVersion(payload);
                break;
            case EntryPayload.MemberMemory:
                context.Budget.Members.Apply(payload[1..]);
                break;
            case EntryPayload.MemberPasswords:
                ReplicatedUsers.Of(context).Announced.Apply(payload[1..]);
                ReplicatedUsers.Of(context).SettlePasswords();
                break;
            case EntryPayload.MemberLines:
                new LineEdits(context, LineAnnouncement.Decode(payload[1..])).Apply();
                break;
            case EntryPayload.Pause:
                context.State.Pause.Apply(payload[1..]);
                break;
            case EntryPayload.MemberFiles:
                ReplicatedUsers.Of(context).Proposals.Apply(
                    LineAnnouncement.Decode(payload[1..]), context.State.SharedItemObserver);
                break;
            case byte kind when context.State.EntryKinds.TryGetValue(kind, out EntryKind? registered):
                if (kind == EntryPayload.Subscribers)
                    runner.BookkeepingEntries++;

                registered.Apply(payload);
                break;
            default:
                throw new UnknownEntryException($"the kind {payload[0]}");
        }
    }

    private void ApplyUnblock(ReadOnlySpan<byte> payload)
    {
        (EntryPosition waiter, UnblockReason reason) = UnblockPayload.Read(payload);
        if (reason == UnblockReason.Refused)
            context.State.Waiting.Refuse(waiter, UnblockPayload.Error(payload));
        else
            context.State.Waiting.Unblock(waiter, reason);
    }

    /// <summary>Drops the blocked commands of a node's earlier sessions.</summary>
    private void ApplySessionEnded(ReadOnlySpan<byte> payload)
    {
        (int node, long currentSession) = SessionEndedPayload.Read(payload);

        // This also resumes the current session's blocked commands that an election has suspended. With sharding,
        // RefusalOf checks them again, because their keys may have been locked for migration meanwhile.
        context.State.Waiting.EndSessions(
            node, currentSession, context.State.Slots is { } guard ? guard.RefusalOf : null);
    }

    private void ApplyOptions(DataOptions options)
    {
        context.State.Once.OnOptionsChanging(options);
        context.Options = options;
        context.State.Changes.Configure(options.ChangeStream);
    }

    private void RaiseVersion(ReadOnlySpan<byte> payload)
    {
        // The payload has one byte each for the kind, the version, and a field that only release 0.4.0 reads. A report
        // of the proposer's memory may follow, as in a MemberMemory entry.
        const int MemoryAt = 3;
        if (context.Version < GroupVersion.OrderedRights)
            ReplicatedUsers.Of(context).ResetRevision(); // earlier releases have no revision of the users

        // An entry that does not raise the version has its memory report ignored, but still invokes VersionRaised.
        int former = context.Version;
        int proposed = payload[1];
        context.Version = Math.Max(context.Version, proposed);
        if (proposed > former && payload.Length > MemoryAt)
            context.Budget.Members.Apply(payload[MemoryAt..]);

        StateAlignment.Apply(context, former);
        context.State.VersionRaised?.Invoke(former);
    }
}
