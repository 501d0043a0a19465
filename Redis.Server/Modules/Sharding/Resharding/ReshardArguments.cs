using System.Globalization;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// The arguments of reshard or rebalance. A group is named by a prefix of its id, or by a node's address.
/// </summary>
internal sealed record ReshardArguments(string Command)
{
    public static IEnumerable<Subcommand> Subcommands =>
    [
        new("reshard", "Moves slots to a group, or finishes the moves that are in progress.", DefineReshard),
        new("rebalance", "Spreads the slots evenly over all groups.", DefineRebalance),
    ];

    /// <summary>A node of the cluster, followed by a node of each new group.</summary>
    public IReadOnlyList<string> Addresses { get; init; } = [];

    public NodeAccess Access { get; init; } = NodeAccess.Plain;

    /// <summary>The slots to move to <see cref="To"/>; empty to spread all slots by weight.</summary>
    public IReadOnlyList<int> Slots { get; init; } = [];

    public string To { get; init; } = "";

    /// <summary>Whether unfinished migrations are reverted.</summary>
    public bool Reverts { get; init; }

    /// <summary>The groups whose weight is not 1.</summary>
    public IReadOnlyList<(string Group, double Weight)> Weights { get; init; } = [];

    /// <summary>The rate limit; 0 for none.</summary>
    public int KeysPerSecond { get; init; }

    public bool IsDryRun { get; init; }

    private static void DefineReshard(SubcommandSyntax syntax)
    {
        Lazy<IReadOnlyList<int[]>> slots = syntax.Values("--slots", "0-99,200", "The slots to move.", ParseSlots);
        Lazy<string?> to = syntax.Text("--to", "group", "Their new group: a prefix of its id, or a node's address.");
        Lazy<bool> back = syntax.Flag("--back", "Undo the moves that are in progress.");
        Define(syntax, () =>
        {
            bool hasSlots = slots.Value.Count > 0;
            bool hasTarget = !string.IsNullOrEmpty(to.Value);
            if (hasSlots != hasTarget)
                throw syntax.Invalid("--slots and --to must be given together");
            if (hasSlots && back.Value)
                throw syntax.Invalid("--back cannot be combined with --slots");
            return new("reshard")
            {
                Slots = slots.Value is [.., var last] ? last : [],
                To = to.Value ?? "",
                Reverts = back.Value,
            };
        });
    }

    private static void DefineRebalance(SubcommandSyntax syntax)
    {
        Lazy<IReadOnlyList<(string, double)>> weights = syntax.Values("--weight", "group=1.5",
            "A group's share of the slots, relative to the default of 1; 0 empties it. May be repeated.", ParseWeight);
        Define(syntax, () => new("rebalance") { Weights = weights.Value });
    }

    /// <summary>Declares what both subcommands have in common.</summary>
    private static void Define(SubcommandSyntax syntax, Func<ReshardArguments> specific)
    {
        Lazy<IReadOnlyList<string>> addresses = syntax.Positional(
            "host:port", "A node of the cluster, followed by a node of each new group.", SubcommandSyntax.Address);
        Lazy<long?> rate = syntax.Number("--keys-a-second", "n", "Move at most this many keys per second.", 1);
        Lazy<bool> dryRun = syntax.Flag("--dry-run", "Only show what would move.");
        Lazy<NodeAccess> access = syntax.Connection();
        syntax.Handle(context => context.RunUntilSignal(stop => Reshard.Run(specific() with
        {
            Addresses = addresses.Value,
            Access = access.Value,
            KeysPerSecond = (int)(rate.Value ?? 0),
            IsDryRun = dryRun.Value,
        }, context.Output, stop)));
    }

    private static int[] ParseSlots(string text) => SlotRanges.TryParseDashed(text, out var ranges)
        ? [.. ranges.SelectMany(range => Enumerable.Range(range.First, range.Last - range.First + 1)).Distinct()]
        : throw new FormatException("expected slots such as 0-99,200");

    private static (string Group, double Weight) ParseWeight(string text)
    {
        int sign = text.LastIndexOf('=');
        bool isNumber = double.TryParse(
            text.AsSpan(sign + 1), NumberStyles.AllowDecimalPoint, CultureInfo.InvariantCulture, out double weight);
        if (sign <= 0 || !isNumber)
            throw new FormatException("expected GROUP=WEIGHT");

        return (text[..sign], weight);
    }
}
