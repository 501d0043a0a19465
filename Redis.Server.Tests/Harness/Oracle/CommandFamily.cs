using FsCheck;

namespace Redis.Server.Tests.Harness;

/// <summary>A family's part of the differential tests.</summary>
/// <param name="Name">For test names.</param>
/// <param name="Requests">Generates its commands, with edge values.</param>
/// <param name="Rules">Commands whose replies may differ in bytes, by lower-case name.</param>
internal sealed record CommandFamily(string Name, Gen<Request> Requests, IReadOnlyDictionary<string, ReplyRule> Rules)
{
    /// <summary>The requests that Redis 7.0 has too, if it lacks some.</summary>
    public Gen<Request>? OlderRequests { get; init; }

    /// <summary>Rules that come before <see cref="Rules"/> in a comparison with Redis 7.0.</summary>
    public IReadOnlyDictionary<string, ReplyRule> OlderRules { get; init; } = new Dictionary<string, ReplyRule>();

    /// <summary>The family as it is compared with Redis 7.0, whose replies the scripts of old logs get.</summary>
    public CommandFamily ForRedis70() =>
        new(Name, OlderRequests ?? Requests, OlderRules.UnionBy(Rules, rule => rule.Key).ToDictionary());

    public override string ToString() => Name;
}
