using System.Buffers.Binary;
using System.Numerics;
using System.Text;

namespace Redis.Server.Engine.Commands;

/// <summary>The server's commands, with case-insensitive, allocation-free lookup by name.</summary>
internal sealed class CommandTable
{
    private const int MaxQuotedBytes = 128;

    // A hash table with linear probing, at most half full.
    private readonly Slot[] _slots;
    private readonly Dictionary<Command, CommandTable> _subcommands = [];
    private readonly IReadOnlyList<(string Name, Command Command)> _rows;

    private readonly record struct Slot(byte[] Name, Command Command, CommandTable? Subcommands);

    public CommandTable(IEnumerable<Command> rows)
        : this([.. rows.Select(command => (command.Name, command))])
    {
    }

    /// <param name="rows">The commands, each with the name that clients use for it.</param>
    /// <param name="hasSubcommand">Selects the subcommands; null for all.</param>
    public CommandTable(IReadOnlyList<(string Name, Command Command)> rows, Func<Command, bool>? hasSubcommand = null)
    {
        _rows = rows;
        Commands = [.. rows.Select(row => row.Command)];
        _slots = new Slot[BitOperations.RoundUpToPowerOf2((uint)Commands.Count * 2 + 1)];
        foreach ((string name, Command command) in rows)
        {
            int slot = SlotOf(Encoding.Latin1.GetBytes(name), out bool taken);
            if (taken)
                throw new ArgumentException($"Command '{name}' has two rows.");
            HasRenamed |= name != command.Name;
            IEnumerable<Command> selected = command.Subcommands.Where(hasSubcommand ?? (static _ => true));
            CommandTable? subcommands = command.Subcommands.Count > 0 ? new CommandTable(selected) : null;
            _slots[slot] = new Slot(Encoding.Latin1.GetBytes(name), command, subcommands);
            if (subcommands is not null)
                _subcommands.Add(command, subcommands);
        }
    }

    /// <summary>Whether rename-command has given any command another name.</summary>
    public bool HasRenamed { get; }

    /// <summary>The top-level commands, in the order given.</summary>
    public IReadOnlyList<Command> Commands { get; }

    /// <summary>The top-level commands, each with the name that clients use for it.</summary>
    public IReadOnlyList<(string Name, Command Command)> Rows => _rows;

    public IReadOnlyList<Command> SubcommandsOf(Command command) =>
        _subcommands.GetValueOrDefault(command)?.Commands ?? [];

    /// <summary>The table without the commands and subcommands of this group version and later ones.</summary>
    public CommandTable Before(int groupVersion) => Where(row => row.Since < groupVersion);

    /// <summary>The table with only these commands and subcommands.</summary>
    public CommandTable Where(Func<Command, bool> isKept) => new([.. _rows.Where(row => isKept(row.Command))], isKept);

    public Command? Find(ReadOnlySpan<byte> name) => _slots[SlotOf(name, out _)].Command;

    public Command? FindSubcommand(Command container, ReadOnlySpan<byte> name) => _subcommands[container].Find(name);

    /// <summary>
    /// Looks up the command or subcommand of a request without checking its arity; null if it is unknown.
    /// </summary>
    public Command? Lookup(in CommandArgs args)
    {
        ref readonly Slot slot = ref _slots[SlotOf(args[0], out _)];
        return slot.Subcommands is { } subcommands && args.Count > 1 ? subcommands.Find(args[1]) : slot.Command;
    }

    /// <summary>
    /// Looks up the command or subcommand of a request. If it is unknown or has the wrong number of arguments, writes
    /// an error reply and returns null.
    /// </summary>
    public Command? Resolve(CommandArgs args, RespWriter reply)
    {
        ref readonly Slot slot = ref _slots[SlotOf(args[0], out _)];
        Command? command = slot.Command;
        if (command == null)
        {
            ReplyUnknown(args, reply);
            return null;
        }

        if (args.Count > 1 && slot.Subcommands is { } subcommands)
        {
            Command? subcommand = subcommands.Find(args[1]);
            if (subcommand == null)
            {
                ReadOnlySpan<byte> name = args[1];
                reply.Error("ERR unknown subcommand '"u8, name[..Math.Min(name.Length, MaxQuotedBytes)],
                    Encoding.ASCII.GetBytes($"'. Try {command.Name.ToUpperInvariant()} HELP."));
                return null;
            }

            command = subcommand;
        }

        if (command.Accepts(args.Count))
            return command;
        reply.Error($"{ProxyProtocol.WrongArity} for '{command.FullName}' command");
        return null;
    }

    private static void ReplyUnknown(CommandArgs args, RespWriter reply)
    {
        // As Redis: at most 128 bytes of the name and about as many of the arguments are quoted.
        StringBuilder text = new(ProxyProtocol.UnknownCommand + " '");
        text.Append(Encoding.Latin1.GetString(Clip(args[0], MaxQuotedBytes))).Append('\'');
        if (args.Count > 1)
            text.Append(", with args beginning with: ");
        int quoted = 0;
        for (int i = 1; i < args.Count && quoted < MaxQuotedBytes; i++)
        {
            string argument = $"'{Encoding.Latin1.GetString(Clip(args[i], MaxQuotedBytes - quoted))}' ";
            text.Append(argument);
            quoted += argument.Length;
        }

        reply.Error(text.ToString());
    }

    /// <summary>Truncates like C's %.*s: to at most <paramref name="length"/> bytes, and at the first NUL.</summary>
    private static ReadOnlySpan<byte> Clip(ReadOnlySpan<byte> text, int length)
    {
        text = text[..Math.Min(text.Length, length)];
        int end = text.IndexOf((byte)0);
        return end < 0 ? text : text[..end];
    }

    /// <summary>
    /// The index of the slot that holds the name (<paramref name="taken"/> is true), or of the empty slot where it
    /// belongs.
    /// </summary>
    private int SlotOf(ReadOnlySpan<byte> name, out bool taken)
    {
        uint hash = HashOf(name);
        int mask = _slots.Length - 1;
        int slot = (int)hash & mask;
        while (_slots[slot].Name is { } found && !Ascii.EqualsIgnoreCase(found, name))
            slot = (slot + 1) & mask;
        taken = _slots[slot].Name != null;
        return slot;
    }

    /// <summary>A case-insensitive hash of the first and last bytes of a name.</summary>
    private static uint HashOf(ReadOnlySpan<byte> name)
    {
        const ulong caseBits = 0x2020202020202020; // ORing these bits lower-cases ASCII letters
        const ulong spread = 0x9E3779B97F4A7C15; // the multiplier of Fibonacci hashing
        ulong begin = 0, end = 0;
        if (name.Length >= sizeof(ulong))
        {
            begin = BinaryPrimitives.ReadUInt64LittleEndian(name);
            end = BinaryPrimitives.ReadUInt64LittleEndian(name[^sizeof(ulong)..]);
        }
        else if (name.Length >= sizeof(uint))
        {
            begin = BinaryPrimitives.ReadUInt32LittleEndian(name);
            end = BinaryPrimitives.ReadUInt32LittleEndian(name[^sizeof(uint)..]);
        }
        else if (!name.IsEmpty)
        {
            begin = (uint)(name[0] | name[name.Length / 2] << 8 | name[^1] << 16);
        }

        return (uint)(((((begin | caseBits) * spread) ^ (end | caseBits)) * spread) >> 32);
    }
}
