using System.Diagnostics;
using System.Numerics;
using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Tests.Engine.Types;

namespace Redis.Server.Tests.Releases;

[Category("Long")]
internal sealed class ScalarFastPathTests
{
    private const string Switch = "DOTNET_EnableHWIntrinsic";

    /// <summary>The runtime reads the switch when it starts, so the test runs itself in another process.</summary>
    [Test]
    public async Task TheFastPaths_KeepTheirProperties_WithoutVectorInstructions()
    {
        if (Environment.GetEnvironmentVariable(Switch) != "0")
        {
            string assembly = typeof(ScalarFastPathTests).Assembly.Location;
            ProcessStartInfo start = new("dotnet",
                ["vstest", assembly, $"--TestCaseFilter:{nameof(ScalarFastPathTests)}",
                    "--", "RunConfiguration.TreatNoTestsAsError=true"]);
            start.Environment[Switch] = "0";
            (int code, string output) = await ExternalProcess.RunAsync(start, TimeSpan.FromMinutes(5));
            Assert.That(code, Is.Zero, output);
            return;
        }

        Assert.That(Vector.IsHardwareAccelerated, Is.False);
        FastPathTests properties = new();
        for (int seed = 0; seed < 100; seed++)
        {
            properties.DenseRegisters_AreMergedAndStored_AsOneByOne(seed);
            properties.AHyperLogLog_IsRaisedAndCounted_AsOneByOne(seed);
            properties.Bits_AreCounted_AsByteByByte(seed);
            properties.Decimals_AreWrittenAndRead_AsByTheRuntime(seed);
            properties.AShape_ContainsWhatExactDistancesSay_EvenOnItsEdge(seed);
            properties.AChord_IsFarWithinItsTolerance_AndGivesTheDigitsOfTheDistance(seed);
            properties.ASet_IsBuilt_AsByAddingEachMember(seed);
        }
    }
}
