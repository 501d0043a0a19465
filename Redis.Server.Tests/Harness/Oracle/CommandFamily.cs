using FsCheck;
using FsCheck.Fluent;

namespace Redis.Server.Tests.Harness;

/// <summary>A family's part of the differential tests.</summary>
/// <param name="Name">For test names.</param>
/// <param name="Requests">Generates its commands, with edge values.</param>
/// <param name="Rules">Commands whose replies may differ in bytes, by lower-case name.</param>
internal sealed record CommandFamily(string Name, Gen<Request> Requests, IReadOnlyDictionary<string, ReplyRule> Rules)
{
    /// <summary>Commands and options that <see cref="OracleRelease.Redis70"/> does not have.</summary>
    public Gen<Request>? Newer { get; init; }

    /// <summary>Generates the requests that can be compared with this server.</summary>
    public Gen<Request> RequestsFor(OracleRelease release) => release == OracleRelease.Redis88 && Newer is { } newer
        ? Gen.Frequency((3, Requests), (1, newer)) : Requests;

    /// <summary>Replaces <see cref="Rules"/> for commands whose replies have more fields in later servers.</summary>
    public IReadOnlyDictionary<string, ReplyRule> NewerRules { get; init; } = new Dictionary<string, ReplyRule>();

    public override string ToString() => Name;
}
