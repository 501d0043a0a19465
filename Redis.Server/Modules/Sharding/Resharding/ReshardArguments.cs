using System.Globalization;
using Raft.Storage;
using Redis.Server.Tools;

namespace Redis.Server.Modules.Sharding;

/// <summary>What reshard or rebalance was asked for. Groups are named by the beginning of their id, or the address of a
/// node.</summary>
/// <param name="Command">Which of the two.</param>
internal sealed record ReshardArguments(string Command)
{
    public const string ReshardUsage =
        "use: reshard host:port [host:port of a new group ...] [--slots 0-99,200 --to GROUP | --back] " + CommonUsage;

    public const string RebalanceUsage =
        "use: rebalance host:port [host:port of a new group ...] [--weight GROUP=1.5 ...] " + CommonUsage;

    private const string CommonUsage = "[--keys-a-second N] [--dry-run] " + AccessArguments.Usage;

    /// <summary>Nodes of groups; the first one knows the others, unless they are new.</summary>
    public IReadOnlyList<string> Addresses { get; private init; } = [];

    /// <summary>How to log in at all of them.</summary>
    public NodeAccess Access { get; private init; } = NodeAccess.Plain;

    /// <summary>To be given to a group; empty: all groups get as many as their weights say.</summary>
    public IReadOnlyList<int> Slots { get; private init; } = [];

    /// <summary>That group.</summary>
    public string To { get; private init; } = "";

    /// <summary>Whether slots that are on their way go back.</summary>
    public bool TurnsBack { get; private init; }

    /// <summary>Groups that get more or fewer slots than others, which have 1.</summary>
    public IReadOnlyList<(string Group, double Weight)> Weights { get; private init; } = [];

    /// <summary>The most that move; 0: as many as can.</summary>
    public int KeysASecond { get; private init; }

    /// <summary>Whether it is only said what would be done.</summary>
    public bool IsDryRun { get; private init; }

    /// <summary>To end all moves that are under way, of which that of one slot to a group is one.</summary>
    public static ReshardArguments ToFinish(NodeAccess access, MappedGroup group, int slot) =>
        new("reshard") { Access = access, Addresses = [group.Addresses[0]], Slots = [slot], To = group.Id };

    /// <exception cref="ConfigurationException">Something in it is unknown or wrong.</exception>
    public static ReshardArguments Parse(string command, IReadOnlyList<string> arguments)
    {
        bool isReshard = command == "reshard";
        AccessArguments access = new();
        ReshardArguments wanted = new(command);
        for (int i = 0; i < arguments.Count; i++)
        {
            string? value = i + 1 < arguments.Count ? arguments[i + 1] : null;
            ReshardArguments? next = arguments[i] switch
            {
                "--slots" when isReshard && SlotScanCommand.TryParseSlots(value ?? "", out var ranges) => wanted with
                {
                    Slots = [.. ranges.SelectMany(range => Enumerable.Range(range.First, range.Last - range.First + 1))
                        .Distinct()],
                },
                "--to" when isReshard && value is not null => wanted with { To = value },
                "--weight" when !isReshard && TryWeight(value, out (string, double) weight) =>
                    wanted with { Weights = [.. wanted.Weights, weight] },
                "--keys-a-second" when int.TryParse(value, NumberStyles.None, CultureInfo.InvariantCulture,
                    out int keys) && keys > 0 => wanted with { KeysASecond = keys },
                _ => null,
            };
            if (next is not null)
            {
                wanted = next;
                i++;
            }
            else if (arguments[i] == "--back" && isReshard)
            {
                wanted = wanted with { TurnsBack = true };
            }
            else if (arguments[i] == "--dry-run")
            {
                wanted = wanted with { IsDryRun = true };
            }
            else if (HostPort.TryParse(arguments[i], out _, out _))
            {
                wanted = wanted with { Addresses = [.. wanted.Addresses, arguments[i]] };
            }
            else if (!access.TryTake(arguments, ref i))
            {
                throw wanted.Wrong(arguments);
            }
        }

        bool isGiven = wanted.Slots.Count > 0;
        if (wanted.Addresses.Count == 0 || isGiven != wanted.To.Length > 0 || (isGiven && wanted.TurnsBack))
            throw wanted.Wrong(arguments);
        try
        {
            return wanted with { Access = access.ToAccess() };
        }
        catch (FormatException e)
        {
            throw wanted.Wrong(arguments, e.Message);
        }
    }

    private static bool TryWeight(string? text, out (string Group, double Weight) weight)
    {
        int sign = text?.LastIndexOf('=') ?? -1;
        weight = (sign > 0 ? text![..sign] : "", 0);
        return sign > 0 && double.TryParse(text.AsSpan(sign + 1), NumberStyles.AllowDecimalPoint,
            CultureInfo.InvariantCulture, out weight.Weight);
    }

    private ConfigurationException Wrong(IReadOnlyList<string> arguments, string? reason = null) =>
        new("the command line", 0, $"{Command} {string.Join(' ', arguments)}".TrimEnd(),
            reason ?? (Command == "reshard" ? ReshardUsage : RebalanceUsage));
}
