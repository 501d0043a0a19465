using Redis.Server.Engine.Commands;

namespace Redis.Server.Engine.Acl;

/// <summary>The commands that an ACL selector allows.</summary>
internal sealed class CommandSet
{
    // One bit per command, indexed by Command.Ordinal. Commands beyond the array are allowed if IncludesFuture is set.
    private ulong[] _bits = [];
    private Dictionary<Command, List<byte[]>> _firstArguments = [];
    private List<string> _rules = [];

    /// <summary>Whether +@all was applied and no command has been removed since.</summary>
    public bool IsAll { get; private set; }

    /// <summary>Whether the set started from +@all, so that commands added by later releases are allowed too.</summary>
    public bool IncludesFuture { get; private set; }

    /// <summary>
    /// The rules that built the set, as ACL LIST shows them: +@all or -@all, then the later rules in order.
    /// </summary>
    public IEnumerable<string> Rules => _rules.Prepend(IncludesFuture ? "+@all" : "-@all");

    /// <summary>Records an applied rule, replacing earlier rules about the same command or category.</summary>
    public void RecordRule(string rule)
    {
        string normalized = AclText.Decode(ToLower(rule));
        _rules.RemoveAll(earlier => Replaces(normalized, earlier));
        _rules.Add(normalized);
    }

    /// <summary>Records that a command has been removed once, even if the rules no longer show that.</summary>
    public void MarkNarrowed() => IsAll = false;

    public void AllowAll() => Reset(all: true);

    public void DenyAll() => Reset(all: false);

    /// <summary>Applies +command or -command, including to the command's subcommands.</summary>
    public void Change(Command command, bool allow)
    {
        Set(command, allow);
        _firstArguments.Remove(command);
        foreach (Command subcommand in command.Subcommands)
            Set(subcommand, allow);
    }

    public void Change(IEnumerable<Command> commands, AclCategories category, bool allow)
    {
        foreach (Command command in commands)
        {
            if ((command.Categories & category) != 0)
                Change(command, allow);

            Change(command.Subcommands, category, allow);
        }
    }

    /// <summary>
    /// Applies a rule such as +select|0, which allows an otherwise denied command with this first argument.
    /// </summary>
    public void AllowFirstArgument(Command command, string argument)
    {
        if (!_firstArguments.TryGetValue(command, out List<byte[]>? allowed))
        {
            allowed = [];
            _firstArguments.Add(command, allowed);
        }

        // The case and the order are those of the rules, from which a snapshot rebuilds this list.
        byte[] bytes = ToLower(argument);
        allowed.RemoveAll(known => known.AsSpan().SequenceEqual(bytes));
        allowed.Add(bytes);
    }

    public bool Has(Command command)
    {
        int word = WordOf(command);
        return word < _bits.Length ? (_bits[word] & BitOf(command)) != 0 : IncludesFuture;
    }

    public bool Allows(Command command, CommandArgs args)
    {
        command = command.PermittedAs ?? command;
        if (IsAll || Has(command) || command.Has(CommandFlags.NoAuth) || command.Has(CommandTraits.NeedsNoPermission))
            return true;

        if (_firstArguments.Count == 0 || args.Count < 2
            || !_firstArguments.TryGetValue(command, out List<byte[]>? allowed))
        {
            return false;
        }

        foreach (byte[] argument in allowed)
        {
            if (EqualsLowered(argument, args[1]))
                return true;
        }

        return false;
    }

    /// <summary>Whether this set allows all that another one allows.</summary>
    public bool Includes(CommandSet other) =>
        Enumerable.Range(0, Math.Max(_bits.Length, other._bits.Length) + 1)
            .All(word => (other.WordAt(word) & ~WordAt(word)) == 0)
        && other._firstArguments.Keys.All(
            command => Has(command) || !other.FirstArguments(command).Except(FirstArguments(command)).Any());

    /// <summary>The allowed first arguments of a command that is otherwise denied.</summary>
    public IEnumerable<string> FirstArguments(Command command) =>
        _firstArguments.TryGetValue(command, out List<byte[]>? allowed)
            ? allowed.Select(argument => AclText.Decode(argument)) : [];

    public CommandSet Copy() => new()
    {
        _bits = [.. _bits],
        _firstArguments = _firstArguments.ToDictionary(pair => pair.Key, pair => new List<byte[]>(pair.Value)),
        _rules = [.. _rules],
        IsAll = IsAll,
        IncludesFuture = IncludesFuture,
    };

    /// <summary>As in Redis, only the letters of ASCII have a case.</summary>
    private static byte ToLower(byte letter) => char.IsAsciiLetterUpper((char)letter) ? (byte)(letter | 0x20) : letter;

    private static byte[] ToLower(string text) => Array.ConvertAll(AclText.Bytes(text), ToLower);

    private static bool EqualsLowered(byte[] lower, ReadOnlySpan<byte> given)
    {
        if (lower.Length != given.Length)
            return false;

        for (int i = 0; i < lower.Length; i++)
        {
            if (lower[i] != ToLower(given[i]))
                return false;
        }

        return true;
    }

    private static int WordOf(Command command) => command.Ordinal >> 6;

    private static ulong BitOf(Command command) => 1UL << (command.Ordinal & 63);

    /// <summary>Whether the earlier rule, whatever its sign, is about the same name or "name|subcommand".</summary>
    private static bool Replaces(string rule, string earlier) =>
        earlier.AsSpan(1).StartsWith(rule.AsSpan(1), StringComparison.Ordinal)
        && (earlier.Length == rule.Length || earlier[rule.Length] == '|');

    private ulong WordAt(int word) => word < _bits.Length ? _bits[word] : IncludesFuture ? ulong.MaxValue : 0;

    private void Reset(bool all)
    {
        _bits = [];
        _firstArguments.Clear();
        _rules.Clear();
        IsAll = IncludesFuture = all;
    }

    private void Set(Command command, bool allow)
    {
        int word = WordOf(command);
        if (word >= _bits.Length)
        {
            int before = _bits.Length;
            Array.Resize(ref _bits, word + 1);
            _bits.AsSpan(before).Fill(IncludesFuture ? ulong.MaxValue : 0);
        }

        ulong bit = BitOf(command);
        _bits[word] = allow ? _bits[word] | bit : _bits[word] & ~bit;
        IsAll &= allow;
    }
}
