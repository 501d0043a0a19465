using System.Text;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Finds the subscriptions that would miss keyspace notifications, because those stay in the group of their key. A
/// client that takes all groups for one server must not have such a subscription.
/// </summary>
/// <remarks>
/// Libraries subscribe to notifications in case there are any, and applications use patterns such as * for their own
/// messages. So a subscription counts only if it names notifications, and these are turned on.
/// </remarks>
internal static class PartialNotifications
{
    public const string Error = "ERR the subscription would get the keyspace notifications of only one of several "
        + "shard groups. Subscribe at a node of each group, on a connection of its own";

    // A shorter beginning of a pattern, such as "__", also fits channels of libraries.
    private const int MinPrefixLength = 3;

    // With several groups, only database 0 has keys.
    private static readonly Family[] Families =
    [
        new(EventClass.Keyspace, "keyspace", static rest => rest),
        new(EventClass.Keyevent, "keyevent", static _ => ""),
        new(EventClass.Subkeyspace, "subkeyspace", static rest => rest),
        new(EventClass.Subkeyevent, "subkeyevent", static _ => ""),
        new(EventClass.SubkeyspaceItem, "subkeyspaceitem", static rest => rest.Split('\n')[0]),
        new(EventClass.SubkeyspaceEvent, "subkeyspaceevent",
            static rest => rest.Split('|', 2) is [_, var key] ? key : ""),
    ];

    /// <summary>Whether notify-keyspace-events publishes anything.</summary>
    public static bool AreOn(EventClass enabled) =>
        (enabled & EventClass.Channels) != 0 && (enabled & ~EventClass.Channels) != 0;

    /// <summary>Whether a subscription is for notifications that another group may publish.</summary>
    public static bool WouldMiss(SubscriptionKind kind, byte[] name, EventClass enabled, ShardTable table)
    {
        if (kind == SubscriptionKind.ShardChannel || !AreOn(enabled))
            return false;

        string text = Encoding.Latin1.GetString(name);
        int wildcard = kind == SubscriptionKind.Pattern ? text.AsSpan().IndexOfAny(@"*?[\") : -1;
        foreach (Family family in Families)
        {
            if ((enabled & family.Class) == 0 || IsForDisabledEvent(family, text, enabled))
                continue;

            bool isElsewhere = wildcard < 0
                ? IsChannelElsewhere(family, text, table) : MayMatchElsewhere(family, text, wildcard, table);
            if (isElsewhere)
                return true;
        }

        return false;
    }

    /// <summary>These two events have classes of their own. Any other is assumed to be turned on.</summary>
    private static bool IsForDisabledEvent(Family family, string name, EventClass enabled) =>
        family.Class == EventClass.Keyevent && name.Split(':')[^1] switch
        {
            "expired" => (enabled & EventClass.Expired) == 0,
            "evicted" => (enabled & EventClass.Evicted) == 0,
            _ => false,
        };

    private static bool IsChannelElsewhere(Family family, string channel, ShardTable table) =>
        family.KeyIn(channel) is { } key && (key.Length == 0 || !IsHere(key, table));

    private static bool MayMatchElsewhere(Family family, string pattern, int wildcard, ShardTable table)
    {
        string prefix = pattern[..wildcard];
        if (family.KeyIn(prefix) is { } key)
            return !KeylessRequests.HasHashTag(Encoding.Latin1.GetBytes(key)) || !IsHere(key, table);

        bool namesFamily = wildcard >= MinPrefixLength || pattern.Contains(family.Name, StringComparison.Ordinal);
        return namesFamily && family.Prefix.StartsWith(prefix, StringComparison.Ordinal);
    }

    private static bool IsHere(string key, ShardTable table) =>
        table.PlaceOf(KeySlot.Of(Encoding.Latin1.GetBytes(key))) == SlotPlace.Here;

    /// <summary>One kind of channel. KeyOf finds the key in what follows the prefix; it is empty for none.</summary>
    private sealed record Family(EventClass Class, string Name, Func<string, string> KeyOf)
    {
        public string Prefix { get; } = $"__{Name}@0__:";

        /// <summary>Null if the channel is not of this family.</summary>
        public string? KeyIn(string channel) =>
            channel.StartsWith(Prefix, StringComparison.Ordinal) ? KeyOf(channel[Prefix.Length..]) : null;
    }
}
