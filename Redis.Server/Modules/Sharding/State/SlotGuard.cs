using System.Text;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Decides whether this shard group serves a request, or answers MOVED, ASK or another error. The check runs when the
/// request is applied, so all replicas agree, and nothing is written to a slot that has moved away. The guard is
/// installed only while the group has a slot table.
/// </summary>
/// <remarks>
/// A group whose state may be outdated refuses even requests for its own slots. Its Fence gives the reason:
/// <code>
/// Fence                   the group                                             refuses
/// Restored (IsRestored)   came from a backup, and must catch up with the rest   all slots, and metadata changes
/// Joining                 imports its first slots, and may lack metadata        its own slots
/// MigratingSlots          came from a backup, and cannot tell which keys left   the slots that are migrating away
/// </code>
/// </remarks>
internal sealed class SlotGuard(CommandContext context, ShardState state) : ISlotRules
{
    public const string CrossSlot = ProxyProtocol.CrossSlot;

    private const string MixedTransaction = ProxyProtocol.ExecRefused + "users and functions are "
        + "changed in the coordinator's shard group, so they need a transaction of their own";

    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private readonly InspectedRequest _request = new(context, state);

    public byte[] LastRefusal { get; private set; } = [];

    /// <summary>
    /// Whether the last request was admitted to change metadata. Its reply then waits for the other groups.
    /// </summary>
    public bool HasChangedMetadata { get; set; }

    private ShardTable Table => state.Table!;

    /// <summary>Whether an earlier request of the same pipeline may have been refused for its slot.</summary>
    /// <remarks>A move of few keys can end between two requests of a pipeline, so a finished one counts too.</remarks>
    private bool MayOvertakeRefusal => context.Request.Flags.SlotRevision switch
    {
        0 => false,
        RequestFlags.NoSlotRevision => true,
        long revision => revision < state.LastDeparture || (revision != state.Revision && state.IsMigrating),
    };

    public bool IsMigrating(ReadOnlySpan<byte> key) => Table.PlaceOf(KeySlot.Of(key)) == SlotPlace.Migrating;

    public bool IsSettled(ReadOnlySpan<byte> key) =>
        Table.PlaceOf(KeySlot.Of(key)) is not (SlotPlace.Migrating or SlotPlace.Importing);

    public void BeginRequest()
    {
        LastRefusal = [];
        HasChangedMetadata = false;
    }

    /// <summary>
    /// Returns whether the caller may run the command, and otherwise writes the refusal as its reply.
    /// </summary>
    public bool Admits(Command command, CommandArgs args)
    {
        // The fast path: one key, in a stable slot of this group.
        if (command.SingleKeyPosition > 0 && state.Fence == Fence.None && !MayOvertakeRefusal
            && Table.PlaceOf(KeySlot.Of(args[command.SingleKeyPosition])) == SlotPlace.Here)
        {
            AdvanceSlotIndex();
            return true;
        }

        _request.Reset(context.Request.IsAsking);
        _request.Inspect(command, args);

        // Outside the coordinator, SCRIPT LOAD runs here, so that EVALSHA works at once, and is then refused below. The
        // refusal makes the client's node relay it to the coordinator, from which all groups get the script.
        if (InspectedRequest.IsScriptLoad(command) && !state.Coordination.AcceptsChanges)
            CacheScript(command, args);

        // A fence goes to the coordinator like a change, but leaves nothing for the other groups to confirm.
        bool isAdmitted = AdmitOrRefuse();
        HasChangedMetadata &= !FenceCommands.Includes(command);
        return isAdmitted;
    }

    /// <summary>Decides on the commands of a transaction together.</summary>
    public bool AdmitsAll(ReadOnlySpan<byte> frames)
    {
        _request.Reset(context.Request.IsAsking);
        while (!frames.IsEmpty && _parser.Parse(frames, out int length) == ParseStatus.Complete)
        {
            CommandArgs args = _parser.Args(frames[..length]);
            if (context.Table.Lookup(args) is { } command && command.Accepts(args.Count) && NeedsInspection(command))
                _request.Inspect(command, args);

            frames = frames[length..];
        }

        return AdmitOrRefuse();
    }

    /// <summary>
    /// The error that ends a blocked command, or null if it may keep waiting. It is rechecked when the slot table
    /// changes, when migrated keys are deleted, and when its node confirms after an election that it still waits.
    /// </summary>
    public string? RefusalOf(BlockedClient client)
    {
        if (client.Database > 0)
            return Encoding.ASCII.GetString(Errors.NoSelectInCluster);

        _parser.Parse(client.Frame, out _);
        CommandArgs args = _parser.Args(client.Frame);
        _request.Reset(isAsking: true); // a command that was admitted to an importing slot keeps waiting
        _request.Inspect(context.Table.Lookup(args)!, args);
        return FindRefusal();
    }

    /// <summary>
    /// Checks a command that a script calls, whose keys may be undeclared and in another group. It uses the ASKING flag
    /// and the declared keys that were recorded when the script's request was admitted.
    /// </summary>
    public string? RefusalInScript(Command command, CommandArgs args)
    {
        if (context.Request.Flags.SpansGroups && WouldMissKeys(command, args))
            return KeylessRequests.ErrorFor(command);
        if (_request.FindKeys(command, args) is not { } positions)
            return null;

        foreach (KeyPosition position in positions)
        {
            if (!MayScriptAccess(command, args[position.Position]))
                return "ERR Script attempted to access a non local key in a cluster node";
        }

        return null;
    }

    public string? RefusalOfChannels(IReadOnlyList<byte[]> channels)
    {
        int slot = KeySlot.Of(channels[0]);
        if (channels.Any(channel => KeySlot.Of(channel) != slot))
            return CrossSlot;
        if (state.Table is { } table && !table.Serves(slot))
            return Redirection(table, slot);
        return null;
    }

    private static string Redirection(ShardTable table, int slot) => table.Serving(slot) is { Address: { } address }
        ? Refusal.Moved.To(slot, HostPort.WithoutBrackets(address)).Text : Refusal.SlotNotServed.Text;

    // Node-local commands have no handler in the engine. Of these only EXEC matters, because its conditions name keys.
    private static bool NeedsInspection(Command command) =>
        command.Handler is not null || command.Has(CommandTraits.EndsTransaction);

    /// <summary>
    /// Runs a SCRIPT LOAD that is about to be relayed to the coordinator, and discards its reply. EVALSHA then works
    /// here even while the coordinator is unreachable.
    /// </summary>
    private void CacheScript(Command command, CommandArgs args)
    {
        int replyAt = context.Reply.Length;
        context.Run(command, args);
        context.Reply.Truncate(replyAt);
    }

    // The index of keys by slot is built a little with each request.
    private void AdvanceSlotIndex() => context.Keyspace.Slots?.Step();

    private bool WouldMissKeys(Command command, CommandArgs args)
    {
        if (!command.Has(CommandTraits.CoversOneGroup) || !Table.HasSlotsElsewhere)
            return false;
        return KeylessRequests.SlotOfPattern(command, args) is not { } slot || Table.PlaceOf(slot) != SlotPlace.Here;
    }

    private bool MayScriptAccess(Command command, ReadOnlySpan<byte> key) => Table.PlaceOf(KeySlot.Of(key)) switch
    {
        SlotPlace.Here => true,
        SlotPlace.Importing => _request.IsAsking,
        SlotPlace.Migrating => MayScriptAccessMigratingKey(command, key),
        _ => false,
    };

    private bool MayScriptAccessMigratingKey(Command command, ReadOnlySpan<byte> key)
    {
        // A declared key was checked when the script was admitted. The script may delete it and create it again.
        if (_request.IsDeclared(key))
            return true;

        // An absent key has moved to the target group, or must be created there.
        if (!_request.IsPresent(key))
            return false;

        bool writesLockedKey = command.MayWrite && state.Moving.IsLocked(key);
        return !writesLockedKey;
    }

    /// <summary>Decides on the inspected request. A refusal is written as its reply, and kept in LastRefusal.</summary>
    private bool AdmitOrRefuse()
    {
        AdvanceSlotIndex();
        string? refusal = FindRefusal() ?? (MayOvertakeRefusal ? Refusal.Rerouted.Text : null);
        if (refusal is null)
        {
            HasChangedMetadata = _request.HasAny(CommandKinds.Metadata) && state.Coordination.AcceptsChanges;
            return true;
        }

        context.Reply.Error(refusal);
        LastRefusal = Encoding.ASCII.GetBytes($"-{refusal}\r\n");
        return false;
    }

    private string? FindRefusal()
    {
        if (_request.IsCrossSlot)
            return CrossSlot;
        if (state.IsRestored && MayUseOutdatedState())
            return ShardState.RestoredError;

        return RefusalForMetadata() ?? (_request.HasKeys ? RefusalForSlot() : RefusalWithoutKeys());
    }

    /// <summary>
    /// A restored group may hold users that were deleted after the backup, and keys of slots that have since moved.
    /// Commands without keys, such as SCAN and ACL SETUSER, count only from group version OrderedMetadata on.
    /// </summary>
    private bool MayUseOutdatedState()
    {
        bool usesDataOrMetadata = _request.HasAny(CommandKinds.Data | CommandKinds.Metadata);
        return _request.HasKeys || (context.Version >= GroupVersion.OrderedMetadata && usesDataOrMetadata);
    }

    private string? RefusalForMetadata()
    {
        if (!_request.HasAny(CommandKinds.Metadata) || state.Coordination.AcceptsChanges)
            return null;
        if (_request.HasOnly(CommandKinds.Metadata))
            return Refusal.NoCoordinator.Text; // the client's node then relays the request to the coordinator

        // A transaction that also has other commands is not relayed. If its only metadata command is SCRIPT LOAD, it
        // may run here, and caches the script in this group alone.
        return _request.HasAny(CommandKinds.UserOrFunction) ? MixedTransaction : null;
    }

    // A write without keys, such as FLUSHALL, would miss the keys that are being sent to another group.
    private string? RefusalWithoutKeys() =>
        _request.Writes && state.Moving.Locked > 0 ? Refusal.KeysMigrating.Text : null;

    private string? RefusalForSlot()
    {
        // A joining group answers TRYAGAIN to whatever it would otherwise serve, until it has all metadata.
        SlotPlace place = Table.PlaceOf(_request.Slot);
        bool wouldServe = place == SlotPlace.Importing ? _request.IsAsking : place != SlotPlace.Elsewhere;
        if (wouldServe && state.Fence == Fence.Joining)
            return Refusal.KeysMigrating.Text;

        return place switch
        {
            SlotPlace.Here => null,
            SlotPlace.Importing when _request.IsAsking => null,
            SlotPlace.Migrating when state.Fence == Fence.MigratingSlots => ShardState.UnfinishedMoveError,
            SlotPlace.Migrating => RefusalForMigratingSlot(),
            _ => Redirection(Table, _request.Slot),
        };
    }

    private string? RefusalForMigratingSlot()
    {
        bool isSplitBetweenGroups = _request.HasPresentKey && _request.HasAbsentKey;
        if (_request.WritesLockedKey || isSplitBetweenGroups)
            return Refusal.KeysMigrating.Text;

        if (!_request.HasAbsentKey)
            return null;
        if (Table.Owner(_request.Slot, SlotRole.Importing) is { Address: { } address })
            return Refusal.Ask.To(_request.Slot, HostPort.WithoutBrackets(address)).Text;
        return "ERR no importing shard group to ask";
    }
}
