namespace Redis.Server.Modules.Sharding;

/// <summary>The kinds of commands in a request. Data means the ACL categories @keyspace and @scripting.</summary>
[Flags]
internal enum CommandKinds : byte
{
    None = 0,
    UserOrFunction = 1,
    ScriptLoad = 2,
    Metadata = UserOrFunction | ScriptLoad,
    Data = 4,
    Other = 8,
}

/// <summary>
/// The facts about a request's commands and keys from which <see cref="SlotGuard"/> decides whether this shard group
/// serves it. One instance is reused: call Reset for each request, and then Inspect for each of its commands.
/// </summary>
internal sealed class InspectedRequest(CommandContext context, ShardState state)
{
    private const int NoSlot = -1;

    private readonly List<KeyPosition> _keyPositions = [];
    private readonly List<byte[]> _declaredKeys = [];
    private CommandKinds _kinds;

    /// <summary>The hash slot of the last key, if the request has keys.</summary>
    public int Slot { get; private set; }

    public bool HasKeys => Slot != NoSlot;

    public bool IsCrossSlot { get; private set; }

    public bool IsAsking { get; private set; }

    public bool Writes { get; private set; }

    /// <summary>Whether a key of a migrating slot is still in this group.</summary>
    public bool HasPresentKey { get; private set; }

    /// <summary>Whether a key of a migrating slot has moved away, or does not exist.</summary>
    public bool HasAbsentKey { get; private set; }

    /// <summary>Whether the request may write a key that is being sent to another group.</summary>
    public bool WritesLockedKey { get; private set; }

    public void Reset(bool isAsking)
    {
        Slot = NoSlot;
        HasPresentKey = false;
        HasAbsentKey = false;
        IsCrossSlot = false;
        IsAsking = isAsking;
        Writes = false;
        WritesLockedKey = false;
        _kinds = CommandKinds.None;
        _declaredKeys.Clear();
    }

    public void Inspect(Command command, CommandArgs args)
    {
        IsAsking |= command.Has(CommandFlags.Asking);
        Writes |= command.IsWrite;
        _kinds |= KindOf(command);
        if (FindKeys(command, args) is not { } positions)
            return; // the command reports the syntax error itself

        foreach (KeyPosition position in positions)
        {
            ReadOnlySpan<byte> key = args[position.Position];
            int slot = KeySlot.Of(key);
            IsCrossSlot |= HasKeys && Slot != slot;
            Slot = slot;
            if (state.Table!.PlaceOf(slot) == SlotPlace.Migrating)
                InspectMigratingKey(command, key, position.Flags);
        }
    }

    /// <summary>Returns null for a syntax error. The list is valid until the next call.</summary>
    public List<KeyPosition>? FindKeys(Command command, CommandArgs args)
    {
        _keyPositions.Clear();
        return KeyFinder.TryFind(command, args, _keyPositions, context.Version) ? _keyPositions : null;
    }

    public bool HasAny(CommandKinds kinds) => (_kinds & kinds) != 0;

    public bool HasOnly(CommandKinds kinds) => (_kinds & ~kinds) == 0;

    public static bool IsScriptLoad(Command command) => command is { IsForAllGroups: true, FullName: "script|load" };

    // A deleted key counts while the target may have an outdated copy of it, which clients must not be sent to.
    public bool IsPresent(ReadOnlySpan<byte> key) => !context.Keyspace.Peek(key).IsNone || state.Moving.Includes(key);

    /// <summary>Whether a script of the request has declared this key of a migrating slot.</summary>
    public bool IsDeclared(ReadOnlySpan<byte> key)
    {
        foreach (byte[] declared in _declaredKeys)
        {
            if (key.SequenceEqual(declared))
                return true;
        }

        return false;
    }

    private void InspectMigratingKey(Command command, ReadOnlySpan<byte> key, KeyFlags flags)
    {
        // An argument that only selects a slot, such as a shard channel, has nothing to migrate.
        bool isPresent = (flags & KeyFlags.NotKey) != 0 || IsPresent(key);
        HasPresentKey |= isPresent;
        HasAbsentKey |= !isPresent;
        WritesLockedKey |= (command.IsWrite || command.MayWrite) && state.Moving.IsLocked(key);
        bool runsScript = command.Has(CommandFlags.NoMandatoryKeys);
        if (runsScript)
            _declaredKeys.Add(key.ToArray()); // a script may delete a declared key and create it again
    }

    private static CommandKinds KindOf(Command command)
    {
        if (IsScriptLoad(command))
            return CommandKinds.ScriptLoad;
        if (command.IsForAllGroups)
            return CommandKinds.UserOrFunction;

        // DBSIZE reveals no key, so it is answered even by a group that is catching up after a restore.
        // The status tool sends it.
        if ((command.Categories & (AclCategories.Keyspace | AclCategories.Scripting)) != 0 && command.Name != "dbsize")
            return CommandKinds.Data;

        // RAFT.ONCE only adds a token to other commands.
        return command == OnceCommand.Row ? CommandKinds.None : CommandKinds.Other;
    }
}
