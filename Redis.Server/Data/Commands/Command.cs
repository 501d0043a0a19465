using Redis.Server.Protocol;

namespace Redis.Server.Data;

/// <summary>Runs a data command: a pure function of the keyspace, the arguments and what the context gives.</summary>
internal delegate void CommandHandler(CommandContext context, CommandArgs args);

/// <summary>Tells from the arguments of a call what it is going to do.</summary>
internal delegate bool CallTest(CommandArgs args);

/// <summary>Adds keys of a call to those that were found, or takes some away; false: its arguments are wrong.</summary>
internal delegate bool KeySearch(CommandArgs args, List<KeyPosition> keys);

/// <summary>Tells from the arguments of a call what it does with its keys.</summary>
internal delegate KeyFlags KeyUse(CommandArgs args);

/// <summary>What the slow log shows of the arguments that a client gave, by those of the entry.</summary>
internal delegate IEnumerable<byte[]> EntryArguments(CommandArgs args);

/// <summary>A request that enters the log as another command: what it is to statistics and to the slow log.</summary>
/// <param name="Of">The command that the client called.</param>
/// <param name="Arguments">What it called it with.</param>
internal sealed record EntryForm(Command Of, EntryArguments Arguments);

/// <summary>One row of the command table: all that is known of a command.</summary>
internal class Command
{
    private static int _last;

    private readonly AclCategories _named;

    /// <summary>A data command, or, with a null handler, one that the host answers itself.</summary>
    /// <param name="name">Lower case; of a subcommand the second word alone.</param>
    /// <param name="arity">Number of arguments with the name; negative: at least that many.</param>
    /// <param name="flags">What it does and where it may run.</param>
    /// <param name="categories">ACL categories that do not follow from the flags.</param>
    /// <param name="handler">What runs it on the application thread.</param>
    /// <param name="keys">Where its keys stand.</param>
    public Command(
        string name, int arity, CommandFlags flags, AclCategories categories, CommandHandler? handler,
        params IReadOnlyList<KeySpec> keys)
    {
        Name = name;
        FullName = name;
        Arity = arity;
        Flags = flags;
        _named = categories;
        Handler = handler;
        Keys = keys;
        OnlyKeyAt = keys is [{ Begin: BeginSearch.Index, Find: FindKeys.Range, LastKey: 0 } one] ? one.Position : 0;
    }

    /// <summary>A container of subcommands (OBJECT, CONFIG, …).</summary>
    public Command(string name, int arity, CommandFlags flags, AclCategories categories,
        IReadOnlyList<Command> subcommands)
        : this(name, arity, flags, categories, handler: null)
    {
        Subcommands = subcommands;
    }

    /// <summary>Lower case; of a subcommand the second word alone.</summary>
    public string Name { get; }

    /// <summary>
    /// The first word of a request for it, whatever rename-command calls it: its own name, or its container's.
    /// </summary>
    public byte[] OwnName => field ??= System.Text.Encoding.ASCII.GetBytes(Container?.Name ?? Name);

    /// <summary>What stands for <see cref="OwnName"/> in the sum of a request.</summary>
    public ulong NameSum => field == 0 ? field = SipHash.Hash(OwnName) : field;

    /// <summary>"get", "object|encoding".</summary>
    public string FullName { get; private set; }

    /// <summary>The full name as a client wrote it, where its own words are not kept.</summary>
    public byte[] FullNameIn(bool isLowerCase) =>
        System.Text.Encoding.ASCII.GetBytes(isLowerCase ? FullName : FullName.ToUpperInvariant());

    /// <summary>
    /// A small number of its own, in the order in which rows were made: what statistics are filed under.
    /// </summary>
    public int Ordinal { get; } = Interlocked.Increment(ref _last);

    /// <summary>Number of arguments with the name; negative: at least that many.</summary>
    public int Arity { get; }

    /// <summary>What it does and where it may run.</summary>
    public CommandFlags Flags { get; }

    /// <summary>What else there is to know of it.</summary>
    public CommandTraits Traits { get; init; }

    /// <summary>The first version of a group (<see cref="GroupVersion"/>) that knows it.</summary>
    public int Since { get; init; } = GroupVersion.Oldest;

    /// <summary>
    /// The first version of a group in which scripts may call it, if they may (<see cref="CommandFlags.NoScript"/>).
    /// </summary>
    public int InScriptsSince { get; init; } = GroupVersion.Oldest;

    /// <summary>The version of the group with which it lost the flag denyoom.</summary>
    public int DeniesOomBefore { get; init; }

    /// <summary>What it does is to be so in all groups that share the slots: its reply waits for them.</summary>
    public bool IsForAllGroups { get; init; }

    /// <summary>Which command this is the entry of; null: it is itself.</summary>
    public EntryForm? Form { get; init; }

    /// <summary>What runs it; null for containers and for what the host answers itself.</summary>
    public CommandHandler? Handler { get; init; }

    /// <summary>Where its keys stand.</summary>
    public IReadOnlyList<KeySpec> Keys { get; }

    /// <summary>Finds what <see cref="Keys"/> cannot describe, behind what they do.</summary>
    public KeySearch? CompletesKeys { get; init; }

    /// <summary>
    /// Finds all keys in place of <see cref="Keys"/>, by reading the options as the handler does. A search for a keyword
    /// is misled by a repeated option, and by a value that looks like an option.
    /// </summary>
    public KeySearch? ParsesKeys { get; init; }

    /// <summary>What a call does with its keys, where that depends on its options.</summary>
    public KeyUse? KeyFlagsOf { get; init; }

    /// <summary>Which calls may change keys of another database than their own; null: none.</summary>
    public CallTest? ReachesOtherDatabaseIf { get; init; }

    /// <summary>The argument that is the key of a command that has exactly one; 0 for all others.</summary>
    public int OnlyKeyAt { get; }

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

    /// <summary>The container of a subcommand.</summary>
    public Command? Container { get; private set; }

    /// <summary>All ACL categories, those that follow from the flags included.</summary>
    public AclCategories Categories
    {
        get
        {
            AclCategories all = _named;
            all |= Has(CommandFlags.Write) ? AclCategories.Write : 0;
            // As in Redis, what a script reads is not counted as a read of the script command.
            all |= Has(CommandFlags.ReadOnly) && (_named & AclCategories.Scripting) == 0 ? AclCategories.Read : 0;
            all |= Has(CommandFlags.Admin) ? AclCategories.Admin | AclCategories.Dangerous : 0;
            all |= Has(CommandFlags.PubSub) ? AclCategories.PubSub : 0;
            all |= Has(CommandFlags.Blocking) ? AclCategories.Blocking : 0;
            all |= Has(CommandFlags.Fast) ? AclCategories.Fast : AclCategories.Slow;
            return all;
        }
    }

    /// <summary>
    /// Whether it takes microseconds, or time in proportion to its own bytes, whatever the data: what a borrowed
    /// network thread may run. Redis's fast flag, and the commands that only lack it for many keys.
    /// </summary>
    public bool IsQuick => Has(CommandFlags.Fast) || Has(CommandTraits.Quick);

    /// <summary>Which calls are quick, of a command that is not quick by itself.</summary>
    public CallTest? QuickIf { get; init; }

    /// <summary>Whether this call is quick.</summary>
    public bool IsQuickCall(CommandArgs args) => IsQuick || QuickIf?.Invoke(args) == true;

    /// <inheritdoc cref="CommandTraits.AsksForRights"/>
    public virtual bool AsksForRights => Has(CommandTraits.AsksForRights);

    /// <summary>Whether it changes data.</summary>
    public bool IsWrite => Has(CommandFlags.Write);

    /// <summary>
    /// Whether it changes keys by itself: what a replica refuses to its clients. Entries that take the place of other
    /// commands do not.
    /// </summary>
    public bool ChangesKeys => IsWrite && Form is null;

    /// <summary>Whether it changes data, or may: what CLIENT PAUSE WRITE holds back.</summary>
    public bool MayWrite => (Flags & (CommandFlags.Write | CommandFlags.MayReplicate)) != 0;

    /// <summary>Whether it reads or changes data.</summary>
    public bool IsAboutData => MayWrite || Has(CommandFlags.ReadOnly);

    /// <summary>Whether it goes through the log.</summary>
    public bool EntersLog => (Flags & (CommandFlags.Write | CommandFlags.Logged)) != 0;

    /// <summary>Which calls of a blocking command may wait; null: all.</summary>
    public CallTest? WaitsIf { get; init; }

    /// <summary>
    /// Whether this call may wait. It goes through the log then, even if it only reads (XREAD): waiting is state.
    /// </summary>
    public bool MayWait(CommandArgs args) => Has(CommandFlags.Blocking) && (WaitsIf is null || WaitsIf(args));

    /// <summary>Whether it has done its work when it is received, before those in front of it have run.</summary>
    public virtual bool ActsAhead => false;

    /// <summary>Whether all of <paramref name="flags"/> are set.</summary>
    public bool Has(CommandFlags flags) => (Flags & flags) == flags;

    /// <summary>Whether members of this version refuse it over maxmemory when they apply an entry.</summary>
    public bool DeniesOom(int groupVersion) => Has(CommandFlags.DenyOom) || groupVersion < DeniesOomBefore;

    /// <summary>Whether all of <paramref name="traits"/> are set.</summary>
    public bool Has(CommandTraits traits) => (Traits & traits) == traits;

    /// <summary>Whether <paramref name="count"/> arguments, the name included, are allowed.</summary>
    public bool Accepts(int count) => Arity >= 0 ? count == Arity : count >= -Arity;
}
