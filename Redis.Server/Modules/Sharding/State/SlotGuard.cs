using System.Text;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Decides whether this shard group serves a request, or answers MOVED, ASK or another error. The check runs when the
/// request is applied, so all replicas agree, and nothing is written to a slot that has moved away. The guard is
/// installed only while the group has a slot table.
/// </summary>
/// <remarks>
/// All groups share their "metadata": users, functions and scripts. Normally only one group, the coordinator, accepts
/// changes of it (AcceptsChanges). The others refuse them with NoCoordinator. A refusal need not reach the client: its
/// node reads LastRefusal, and may relay the request to the coordinator, or to the group that has the slot.
/// <para>
/// A group whose state may be outdated refuses even requests for its own slots. Its Fence gives the reason:
/// <code>
/// Fence                   the group                                             refuses
/// Restored (IsRestored)   came from a backup, and must catch up with the rest   all slots, and metadata changes
/// Joining                 imports its first slots, and may lack metadata        its own slots
/// MigratingSlots          came from a backup, and cannot tell which keys left   the slots that are migrating away
/// </code>
/// </para>
/// </remarks>
internal sealed class SlotGuard(CommandContext context, ShardState state) : ISlotRules
{
    public const string CrossSlot = "CROSSSLOT Keys in request don't hash to the same slot";

    private const string MixedTransaction = "EXECABORT Transaction discarded because of: users and functions are "
        + "changed in the coordinator's shard group, so they need a transaction of their own";

    private const int NoSlot = -1;

    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private readonly List<KeyPosition> _keyPositions = [];
    private readonly List<byte[]> _declaredKeys = [];

    // What Inspect has found in the commands of the current request since Reset. FindRefusal decides from it. Keys
    // count as present, absent or locked (being sent to another group) only in a migrating slot.
    private int _slot;
    private bool _hasPresentKey;
    private bool _hasAbsentKey;
    private bool _isCrossSlot;
    private bool _isAsking;
    private bool _writes;
    private bool _writesLockedKey;
    private CommandKinds _kinds;

    /// <summary>The kinds of commands in a request. Data means the ACL categories @keyspace and @scripting.</summary>
    [Flags]
    private enum CommandKinds : byte
    {
        None = 0,
        UserOrFunction = 1,
        ScriptLoad = 2,
        Metadata = UserOrFunction | ScriptLoad,
        Data = 4,
        Other = 8,
    }

    public byte[] LastRefusal { get; private set; } = [];

    /// <summary>
    /// Whether the last request was admitted to change metadata. Its reply then waits for the other groups.
    /// </summary>
    public bool HasChangedMetadata { get; set; }

    private ShardTable Table => state.Table!;

    public bool IsMigrating(ReadOnlySpan<byte> key) => Table.PlaceOf(KeySlot.Of(key)) == SlotPlace.Migrating;

    public bool IsSettled(ReadOnlySpan<byte> key) =>
        Table.PlaceOf(KeySlot.Of(key)) is not (SlotPlace.Migrating or SlotPlace.Importing);

    public void BeginRequest()
    {
        LastRefusal = [];
        HasChangedMetadata = false;
    }

    /// <summary>
    /// Returns whether the caller may run the command, and otherwise writes the refusal as its reply. A SCRIPT LOAD
    /// that is refused for not being at the coordinator still caches its script here.
    /// </summary>
    public bool Admits(Command command, CommandArgs args)
    {
        // The fast path: one key, in a stable slot of this group.
        if (command.SingleKeyPosition > 0 && state.Fence == Fence.None
            && Table.PlaceOf(KeySlot.Of(args[command.SingleKeyPosition])) == SlotPlace.Here)
        {
            context.Keyspace.Slots?.Step(); // the index of keys by slot is built a little with each request
            return true;
        }

        Reset(context.Request.IsAsking);
        Inspect(command, args);
        if (IsScriptLoad(command) && !state.Coordination.AcceptsChanges)
        {
            // Run it only to cache the script, so that EVALSHA works here even while the coordinator is unreachable.
            // Its reply is discarded, because AdmitOrRefuse refuses it next, so that it is relayed to the coordinator.
            int replyAt = context.Reply.Length;
            context.Run(command, args);
            context.Reply.Truncate(replyAt);
        }

        return AdmitOrRefuse();
    }

    /// <summary>Decides on the commands of a transaction together.</summary>
    public bool AdmitsAll(ReadOnlySpan<byte> frames)
    {
        Reset(context.Request.IsAsking);
        while (!frames.IsEmpty && _parser.Parse(frames, out int length) == ParseStatus.Complete)
        {
            CommandArgs args = _parser.Args(frames[..length]);
            if (context.Table.Lookup(args) is { } command && command.Accepts(args.Count) && NeedsInspection(command))
                Inspect(command, args);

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
        Reset(isAsking: true); // a command that was admitted to an importing slot keeps waiting
        Inspect(context.Table.Lookup(args)!, args);
        return FindRefusal();
    }

    /// <summary>
    /// Checks a command that a script calls, whose keys may be undeclared and in another group. It uses the ASKING flag
    /// and the declared keys that were recorded when the script's request was admitted.
    /// </summary>
    public string? RefusalInScript(Command command, CommandArgs args)
    {
        _keyPositions.Clear();
        if (!KeyFinder.TryFind(command, args, _keyPositions, context.Version))
            return null;

        foreach (KeyPosition position in _keyPositions)
        {
            ReadOnlySpan<byte> key = args[position.Position];
            bool isHere = Table.PlaceOf(KeySlot.Of(key)) switch
            {
                SlotPlace.Here => true,
                SlotPlace.Importing => _isAsking,
                SlotPlace.Migrating => IsDeclared(key)
                    || (IsPresent(key) && !(command.MayWrite && state.Moving.IsLocked(key))),
                _ => false,
            };
            if (!isHere)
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

    private void Reset(bool isAsking)
    {
        _slot = NoSlot;
        _hasPresentKey = false;
        _hasAbsentKey = false;
        _isCrossSlot = false;
        _isAsking = isAsking;
        _writes = false;
        _writesLockedKey = false;
        _kinds = CommandKinds.None;
        _declaredKeys.Clear();
    }

    private void Inspect(Command command, CommandArgs args)
    {
        _isAsking |= command.Has(CommandFlags.Asking);
        _writes |= command.IsWrite;
        _kinds |= KindOf(command);
        _keyPositions.Clear();
        if (!KeyFinder.TryFind(command, args, _keyPositions, context.Version))
            return; // the command reports the syntax error itself

        foreach (KeyPosition position in _keyPositions)
        {
            ReadOnlySpan<byte> key = args[position.Position];
            int slot = KeySlot.Of(key);
            _isCrossSlot |= _slot != NoSlot && _slot != slot;
            _slot = slot;
            if (Table.PlaceOf(slot) != SlotPlace.Migrating)
                continue;

            // An argument that only selects a slot, such as a shard channel, has nothing to migrate.
            bool isPresent = (position.Flags & KeyFlags.NotKey) != 0 || IsPresent(key);
            _hasPresentKey |= isPresent;
            _hasAbsentKey |= !isPresent;
            _writesLockedKey |= (command.IsWrite || command.MayWrite) && state.Moving.IsLocked(key);
            bool runsScript = command.Has(CommandFlags.NoMandatoryKeys);
            if (runsScript)
                _declaredKeys.Add(key.ToArray()); // a script may delete a declared key and create it again
        }
    }

    private static CommandKinds KindOf(Command command)
    {
        if (IsScriptLoad(command))
            return CommandKinds.ScriptLoad;
        if (command.IsForAllGroups)
            return CommandKinds.UserOrFunction;

        // DBSIZE reveals no key, so it is answered even under Fence.Restored. The status tool sends it.
        if ((command.Categories & (AclCategories.Keyspace | AclCategories.Scripting)) != 0 && command.Name != "dbsize")
            return CommandKinds.Data;

        // RAFT.ONCE only adds a token to other commands.
        return command == OnceCommand.Row ? CommandKinds.None : CommandKinds.Other;
    }

    /// <summary>Decides on the inspected request. A refusal is written as its reply, and kept in LastRefusal.</summary>
    private bool AdmitOrRefuse()
    {
        context.Keyspace.Slots?.Step();
        if (FindRefusal() is not { } refusal)
        {
            HasChangedMetadata = HasAny(CommandKinds.Metadata) && state.Coordination.AcceptsChanges;
            return true;
        }

        context.Reply.Error(refusal);
        LastRefusal = Encoding.ASCII.GetBytes($"-{refusal}\r\n");
        return false;
    }

    private string? FindRefusal()
    {
        if (_isCrossSlot)
            return CrossSlot;

        // A group that was restored from a backup may hold users that were deleted after the backup, and keys of slots
        // that have since moved to another group. Before group version OrderedMetadata, it refuses only requests that
        // name a key. From then on, it also refuses commands such as SCAN and ACL SETUSER.
        if (state.IsRestored)
        {
            bool usesDataOrMetadata = HasAny(CommandKinds.Data | CommandKinds.Metadata);
            if (_slot != NoSlot || (context.Version >= GroupVersion.OrderedMetadata && usesDataOrMetadata))
                return ShardState.RestoredError;
        }

        if (HasAny(CommandKinds.Metadata) && !state.Coordination.AcceptsChanges)
        {
            if (HasOnly(CommandKinds.Metadata))
                return Refusal.NoCoordinator.Text; // the client's node then relays the request to the coordinator

            // A transaction that also has other commands is not relayed to the coordinator. If its only metadata
            // command is SCRIPT LOAD, it may run here, and caches the script in this group alone.
            if (HasAny(CommandKinds.UserOrFunction))
                return MixedTransaction;
        }

        if (_slot != NoSlot)
            return RefusalForSlot();

        // A write without keys, such as FLUSHALL, would miss the keys that are being sent to another group.
        return _writes && state.Moving.Locked > 0 ? Refusal.KeysMigrating.Text : null;
    }

    private string? RefusalForSlot()
    {
        // A joining group answers TRYAGAIN to whatever it would otherwise serve, until it has all metadata.
        SlotPlace place = Table.PlaceOf(_slot);
        bool wouldServe = place == SlotPlace.Importing ? _isAsking : place != SlotPlace.Elsewhere;
        if (wouldServe && state.Fence == Fence.Joining)
            return Refusal.KeysMigrating.Text;

        return place switch
        {
            SlotPlace.Here => null,
            SlotPlace.Importing when _isAsking => null,
            SlotPlace.Migrating when state.Fence == Fence.MigratingSlots => ShardState.UnfinishedMoveError,
            SlotPlace.Migrating => RefusalForMigratingSlot(),
            _ => Redirection(Table, _slot),
        };
    }

    private bool HasAny(CommandKinds kinds) => (_kinds & kinds) != 0;

    private bool HasOnly(CommandKinds kinds) => (_kinds & ~kinds) == 0;

    private string? RefusalForMigratingSlot()
    {
        if (_writesLockedKey || (_hasPresentKey && _hasAbsentKey))
            return Refusal.KeysMigrating.Text;

        if (!_hasAbsentKey)
            return null;
        if (Table.Owner(_slot, SlotRole.Importing) is { Address: { } address })
            return Refusal.Ask.To(_slot, HostPort.WithoutBrackets(address)).Text;
        return "ERR no importing shard group to ask";
    }

    private static bool IsScriptLoad(Command command) => command is { IsForAllGroups: true, FullName: "script|load" };

    // A deleted key counts while the target may have an outdated copy of it, which clients must not be sent to.
    private bool IsPresent(ReadOnlySpan<byte> key) => !context.Keyspace.Peek(key).IsNone || state.Moving.Includes(key);

    private bool IsDeclared(ReadOnlySpan<byte> key)
    {
        foreach (byte[] declared in _declaredKeys)
        {
            if (key.SequenceEqual(declared))
                return true;
        }

        return false;
    }
}
