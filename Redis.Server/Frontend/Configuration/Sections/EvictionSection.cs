namespace Redis.Server.Frontend.Configuration;

/// <summary>The options that trade keys for memory. https://redis.io/docs/latest/develop/reference/eviction/</summary>
internal sealed class EvictionSection(OptionTable table)
{
    private const string NoEviction = "noeviction";

    private static readonly string[] Policies =
        ["volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl", "volatile-lrm", "allkeys-lru",
            "allkeys-lfu", "allkeys-random", "allkeys-lrm", NoEviction];

    private readonly ChoiceOption _policy = table.BeginSection(OptionSection.Data).Add(new ChoiceOption(
        "maxmemory-policy", NoEviction, Policies, OptionFlags.Group,
        "Which keys are deleted to stay within maxmemory, if that is set. noeviction refuses writes instead."));

    private readonly IntegerOption _samples = table.Add(new IntegerOption(
        "maxmemory-samples", 5, 1, int.MaxValue, "keys", OptionFlags.Group, "Keys examined for each evicted one."));

    private readonly IntegerOption _logFactor = table.Add(new IntegerOption(
        "lfu-log-factor", 10, 0, int.MaxValue, "", OptionFlags.Group, "The higher, the slower LFU counters grow."));

    private readonly IntegerOption _decayTime = table.Add(new IntegerOption(
        "lfu-decay-time", 1, 0, int.MaxValue, "minutes", OptionFlags.Group,
        "Time in which an LFU counter loses 1; 0: never."));

    public string Policy => _policy.Value;

    /// <summary>The keys that the policy names. <see cref="DataSection.Evicts"/> says if it is in effect.</summary>
    public EvictionScope Scope =>
        Policy == NoEviction ? EvictionScope.None
        : Policy.StartsWith("volatile-", StringComparison.Ordinal) ? EvictionScope.Volatile
        : EvictionScope.AllKeys;

    public EvictionOrder Order => Policy.AsSpan(Policy.IndexOf('-', StringComparison.Ordinal) + 1) switch
    {
        "lfu" => EvictionOrder.Lfu,
        "lrm" => EvictionOrder.Lrm,
        "ttl" => EvictionOrder.Ttl,
        "random" => EvictionOrder.Random,
        _ => EvictionOrder.Lru,
    };

    public int Samples => (int)_samples.Value;

    public long LogFactor => _logFactor.Value;

    public long DecayMinutes => _decayTime.Value;
}
