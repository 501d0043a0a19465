using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// Returns the time at which to check a blocked command again. Also gives the key from which that command can be served
/// now, if there is one.
/// </summary>
internal delegate long WakeTime(CommandContext context, CommandArgs args, int database, out ReadOnlySpan<byte> key);

/// <summary>
/// Executes a data command. It must be deterministic: it may depend only on the arguments and the context.
/// </summary>
internal delegate void CommandHandler(CommandContext context, CommandArgs args);

/// <summary>A predicate on the arguments of a command call.</summary>
internal delegate bool CallPredicate(CommandArgs args);

/// <summary>Adds or removes key positions for a command call. Returns false if the arguments are malformed.</summary>
internal delegate bool KeySearch(CommandArgs args, List<KeyPosition> keys);

/// <summary>Determines from its arguments how a command call accesses its keys.</summary>
internal delegate KeyFlags KeyUse(CommandArgs args);

/// <summary>Reconstructs the client's arguments from those of a rewritten log entry, for the slow log.</summary>
internal delegate IEnumerable<byte[]> EntryArguments(CommandArgs args);

/// <summary>
/// Some client commands, such as ACL SETUSER, are rewritten to an internal command before they enter the Raft log. This
/// record maps the internal command back to the client's, for statistics and the slow log.
/// </summary>
/// <param name="ClientCommand">The command that the client called.</param>
/// <param name="Arguments">Reconstructs the client's arguments.</param>
internal sealed record EntryForm(Command ClientCommand, EntryArguments Arguments);

/// <summary>The definition of a command: one row of the command table.</summary>
internal class Command
{
    /// <summary>Selects every call.</summary>
    public static readonly CallPredicate Always = static _ => true;

    private const KeyFlags ReadAndDeleted = KeyFlags.Access | KeyFlags.Delete;

    private static int _lastOrdinal;

    private readonly AclCategories _declaredCategories;

    /// <summary>
    /// Defines a command. The name is in lower case, and only the second word of a subcommand. The arity includes the
    /// name, and is a minimum if negative. The handler is null for a command handled outside the state machine.
    /// </summary>
    public Command(
        string name, int arity, CommandFlags flags, AclCategories categories, CommandHandler? handler,
        params IReadOnlyList<KeySpec> keys)
    {
        Name = name;
        FullName = name;
        Arity = arity;
        Flags = flags;
        Effect = IsWrite ? EffectForm.Verbatim : EffectForm.None;
        _declaredCategories = categories;
        Handler = handler;
        Keys = keys;
        PopsIf = PopsByDefault() ? Always : null;

        // LastKey counts from the first key, so 0 means a range of one key.
        SingleKeyPosition =
            keys is [{ Begin: BeginSearch.Index, Find: FindKeys.Range, LastKey: 0 } one] ? one.Position : 0;
    }

    /// <summary>A container of subcommands (OBJECT, CONFIG, …).</summary>
    public Command(string name, int arity, CommandFlags flags, AclCategories categories,
        IReadOnlyList<Command> subcommands)
        : this(name, arity, flags, categories, handler: null)
    {
        Subcommands = subcommands;
    }

    /// <summary>The lower-case name; for a subcommand, only the second word.</summary>
    public string Name { get; }

    /// <summary>The first word of a request, ignoring rename-command: the command's name, or its container's.</summary>
    public byte[] TopLevelName => field ??= System.Text.Encoding.ASCII.GetBytes(Container?.Name ?? Name);

    /// <summary>
    /// The hash of <see cref="TopLevelName"/>, computed on first use. It is part of the fingerprint of RAFT.ONCE.
    /// </summary>
    public ulong NameHash => field == 0 ? field = SipHash.Hash(TopLevelName) : field;

    /// <summary>The name including the container, such as "get" or "object|encoding".</summary>
    public string FullName { get; private set; }

    /// <summary>
    /// The full name in lower or upper case. Used where the name as the client typed it is no longer available.
    /// </summary>
    public byte[] FullNameIn(bool isLowerCase) =>
        System.Text.Encoding.ASCII.GetBytes(isLowerCase ? FullName : FullName.ToUpperInvariant());

    /// <summary>
    /// A small unique number, assigned in order of creation, that indexes statistics and ACL bit sets.
    /// </summary>
    public int Ordinal { get; } = Interlocked.Increment(ref _lastOrdinal);

    /// <summary>The argument count including the name; a negative value is a minimum.</summary>
    public int Arity { get; }

    public CommandFlags Flags { get; }

    public CommandTraits Traits { get; init; }

    /// <summary>
    /// How the command is rewritten for Redis replicas and other shard groups. By default, a write is sent verbatim.
    /// </summary>
    public EffectForm Effect { get; init; }

    /// <summary>The first group version that supports the command.</summary>
    public int Since { get; init; } = GroupVersion.Oldest;

    /// <summary>
    /// The first group version in which scripts may call the command, unless it has
    /// <see cref="CommandFlags.NoScript"/>.
    /// </summary>
    public int InScriptsSince { get; init; } = GroupVersion.Oldest;

    /// <summary>
    /// With <see cref="CommandTraits.NodeLocalReply"/>: the first group version in which scripts get the leader's
    /// reply. Earlier logs do not contain that reply.
    /// </summary>
    public int LeaderReplySince { get; init; } = GroupVersion.AgreedLocalReplies;

    /// <summary>
    /// The group version from which the command is allowed above maxmemory. At older versions it is treated as denyoom.
    /// 0 if its behavior has never changed.
    /// </summary>
    public int DeniesOomBefore { get; init; }

    /// <summary>Whether the effect must reach all shard groups before the reply is sent.</summary>
    public bool IsForAllGroups { get; init; }

    /// <summary>For an internal log command, the client command that it replaces; otherwise null.</summary>
    public EntryForm? Form { get; init; }

    /// <summary>The command that the client called, whose permission and statistics count.</summary>
    public Command Called => Form?.ClientCommand ?? this;

    /// <summary>For a command that ACL rules cannot name, the one whose permission it needs; otherwise null.</summary>
    public Command? PermittedAs { get; init; }

    /// <summary>Null for containers and for commands handled outside the state machine.</summary>
    public CommandHandler? Handler { get; init; }

    public IReadOnlyList<KeySpec> Keys { get; }

    /// <summary>Finds the keys that <see cref="Keys"/> cannot describe. Runs after the specifications.</summary>
    public KeySearch? ExtraKeyFinder { get; init; }

    /// <summary>
    /// Finds the keys by parsing the options as the handler does, instead of using <see cref="Keys"/>. The keyword
    /// search of a key specification can be misled by a repeated option, or by a value that looks like an option.
    /// </summary>
    public KeySearch? KeyParser { get; init; }

    /// <summary>Computes the key flags of a call, if they depend on its options.</summary>
    public KeyUse? KeyFlagsOf { get; init; }

    /// <summary>The position of the key if the command has exactly one; otherwise 0.</summary>
    public int SingleKeyPosition { get; }

    /// <summary>The commands of a container; empty otherwise.</summary>
    public IReadOnlyList<Command> Subcommands
    {
        get;
        init
        {
            field = value;
            foreach (Command subcommand in value)
            {
                subcommand.FullName = $"{Name}|{subcommand.Name}";
                subcommand.Container = this;
            }
        }
    } = [];

    public Command? Container { get; private set; }

    /// <summary>All ACL categories, those that follow from the flags included.</summary>
    public AclCategories Categories
    {
        get
        {
            AclCategories all = _declaredCategories;
            all |= Has(CommandFlags.Write) ? AclCategories.Write : 0;
            // As in Redis, what a script reads is not counted as a read of the script command.
            all |= Has(CommandFlags.ReadOnly) && (_declaredCategories & AclCategories.Scripting) == 0
                ? AclCategories.Read : 0;
            all |= Has(CommandFlags.Admin) ? AclCategories.Admin | AclCategories.Dangerous : 0;
            all |= Has(CommandFlags.PubSub) ? AclCategories.PubSub : 0;
            all |= Has(CommandFlags.Blocking) ? AclCategories.Blocking : 0;
            all |= Has(CommandFlags.Fast) ? AclCategories.Fast : AclCategories.Slow;
            return all;
        }
    }

    /// <summary>
    /// Whether the command is "quick": its running time is constant or proportional to the request size, regardless of
    /// the stored data. Quick commands may run inline on a network thread. They are those with Redis's "fast" flag,
    /// plus those that lack the flag only because they take many keys.
    /// </summary>
    public bool IsQuick => Has(CommandFlags.Fast) || Has(CommandTraits.MayRunInline);

    /// <summary>Selects the quick calls of a command that is not always quick.</summary>
    public CallPredicate? QuickIf { get; init; }

    public bool IsQuickCall(in CommandArgs args) => IsQuick || QuickIf?.Invoke(args) == true;

    /// <inheritdoc cref="CommandTraits.NeedsCallerRights"/>
    public virtual bool NeedsCallerRights => Has(CommandTraits.NeedsCallerRights);

    /// <summary>Whether the command has Redis's flag "write", as SET has, but EVAL has not.</summary>
    public bool IsWrite => Has(CommandFlags.Write);

    /// <summary>
    /// Whether a read-only replica must reject the command. Internal log commands, such as ACL changes, are exempt.
    /// </summary>
    public bool ChangesKeys => IsWrite && Form is null;

    /// <summary>Whether it is a write, or may act as one, like EVAL. CLIENT PAUSE WRITE delays such commands.</summary>
    public bool MayWrite => (Flags & (CommandFlags.Write | CommandFlags.MayReplicate)) != 0;

    /// <summary>Whether the command may leave more data than it found.</summary>
    public bool MayAddData => Has(CommandFlags.DenyOom) || Has(CommandTraits.MayGrow);

    /// <summary>Whether the command reads or changes data.</summary>
    public bool AccessesData => MayWrite || Has(CommandFlags.ReadOnly);

    /// <summary>
    /// Whether this is an ordinary data command that needs none of the frontend's special cases. It is staged
    /// unchanged, and its flags say whether it is a read or a write.
    /// </summary>
    public bool IsPlain =>
        GetType() == typeof(Command) // excludes subclasses, such as LocalCommand and ScriptCommand
        && Handler is not null
        && (Flags & (CommandFlags.Blocking | CommandFlags.Admin)) == 0
        && (Traits & (CommandTraits.Watches | CommandTraits.NeedsCallerRights | CommandTraits.FlushesScripts)) == 0
        && !IsForAllGroups && !Has(CommandTraits.CoversOneGroup)
        && this != OnceCommand.Row;

    /// <summary>Whether the command goes through the Raft log.</summary>
    public bool EntersLog => (Flags & (CommandFlags.Write | CommandFlags.Logged)) != 0;

    /// <summary>
    /// Selects the calls that are pops. The server takes extra care not to lose such a reply in an outage. Null if the
    /// command never pops.
    /// </summary>
    public CallPredicate? PopsIf { get; init; }

    public bool Pops(in CommandArgs args) => PopsIf?.Invoke(args) == true;

    /// <summary>Selects the calls of a blocking command that may block; null if all may.</summary>
    public CallPredicate? WaitsIf { get; init; }

    /// <summary>
    /// Set for a blocking command that can become ready without a write, as XREADGROUP with CLAIM does once a pending
    /// entry has been idle for long enough.
    /// </summary>
    public WakeTime? WakesAt { get; init; }

    /// <summary>
    /// Whether this call may block. If so it goes through the log even if it only reads (XREAD), because blocked
    /// clients are replicated state.
    /// </summary>
    public bool MayWait(CommandArgs args) => Has(CommandFlags.Blocking) && (WaitsIf is null || WaitsIf(args));

    /// <summary>Selects the calls that run during a long script, although the command lacks AllowBusy.</summary>
    public CallPredicate? RunsWhileBusyIf { get; init; }

    /// <summary>Whether the command takes effect on receipt, before earlier pipelined commands have run.</summary>
    public virtual bool RunsOnReceipt => false;

    /// <summary>Whether it is SUBSCRIBE, UNSUBSCRIBE or one of their variants.</summary>
    public virtual bool ChangesSubscriptions => false;

    /// <summary>Whether all of <paramref name="flags"/> are set.</summary>
    public bool Has(CommandFlags flags) => (Flags & flags) == flags;

    /// <summary>Whether members at this group version reject the command when they apply it above maxmemory.</summary>
    public bool DeniesOom(int groupVersion) => Has(CommandFlags.DenyOom) || groupVersion < DeniesOomBefore;

    /// <summary>Whether all of <paramref name="traits"/> are set.</summary>
    public bool Has(CommandTraits traits) => (Traits & traits) == traits;

    /// <summary>Whether <paramref name="count"/> arguments, the name included, are allowed.</summary>
    public bool Accepts(int count) => Arity >= 0 ? count == Arity : count >= -Arity;

    /// <summary>
    /// A command pops if it both returns and deletes data of a key. Any script that writes may do so.
    /// </summary>
    private bool PopsByDefault()
    {
        bool isWritingScript = MayWrite && (_declaredCategories & AclCategories.Scripting) != 0;
        if (isWritingScript && Keys.Count > 0)
            return true;

        return Keys.Any(key => (key.Flags & ReadAndDeleted) == ReadAndDeleted);
    }
}
