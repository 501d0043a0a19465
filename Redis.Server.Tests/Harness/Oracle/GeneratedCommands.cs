using System.Globalization;
using FsCheck;
using FsCheck.Fluent;
using Redis.Server.Tests.Oracle.Families;

namespace Redis.Server.Tests.Harness;

/// <summary>Command sequences of all families, as generated for the comparison with a real redis-server.</summary>
internal static class GeneratedCommands
{
    // Set REDIS_ORACLE_SEED=<number> to try other sequences.
    private static readonly ulong Seed =
        ulong.Parse(Environment.GetEnvironmentVariable("REDIS_ORACLE_SEED") ?? "20260101",
            CultureInfo.InvariantCulture);

    private static readonly Gen<Request> Requests = Gen.OneOf(AllFamilies.List.Select(family => family.Requests));

    /// <summary>One sequence, from an empty dataset.</summary>
    public static IReadOnlyList<Request> Sequence(int length, ulong round) =>
        [new Request("FLUSHALL"), .. Gen.ArrayOf(Requests, length).Sample(1, new Rnd(Seed + round), 100)[0]];
}
