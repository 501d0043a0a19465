using System.Globalization;
using FsCheck;

namespace Raft.Core.Tests.Harness;

/// <summary>Settings of every run of the test projects.</summary>
internal static class TestDefaults
{
    /// <summary>The seed of the FsCheck properties. It is fixed, so that a failure can be repeated.</summary>
    public static ulong Seed => Environment.GetEnvironmentVariable("PROPERTY_SEED") is { Length: > 0 } seed
        ? ulong.Parse(seed, CultureInfo.InvariantCulture) : 1;

    /// <summary>For a test that checks a property itself.</summary>
    public static Config Properties => Config.QuickThrowOnFailure.WithReplay(Seed, 1);
}

/// <summary>Gives all [Property] tests the seed.</summary>
[AttributeUsage(AttributeTargets.Assembly)]
internal sealed class SeededPropertiesAttribute : FsCheck.NUnit.PropertiesAttribute
{
    public SeededPropertiesAttribute() => Replay = $"{TestDefaults.Seed},1";
}
