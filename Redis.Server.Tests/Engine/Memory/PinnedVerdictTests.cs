using NUnit.Framework;
using Redis.Server.Engine.Memory;

namespace Redis.Server.Tests.Engine.Memory;

/// <summary>
/// Logs replay correctly only while a group version refuses the same writes. The verdicts of version 6 come from the
/// engine of release 0.5.0, those of version 7 from 0.6.0, and those of version 8 from 0.7.0. A change to any of them
/// needs a new group version.
/// </summary>
internal sealed class PinnedVerdictTests
{
    [TestCase(6, 8, "1322 243 50a02dc39e800eb9")]
    [TestCase(7, 8, "1322 174 db32fb8e267c7363")]
    [TestCase(6, 64, "1590 119 3bd4ee89754fb6f7", Category = "Long")]
    [TestCase(7, 64, "1590 91 fd9d8d4c34d13b65", Category = "Long")]
    [TestCase(8, 64, "1762 86 635c15f0abbfbb59", Category = "Long")]
    [LongInGate(DefaultCases = 1)]
    public void ANearlyFullWorkload_KeepsItsVerdicts(int version, long heapMegabytes, string expected) =>
        Assert.That(NearlyFullWorkload.Run(version, heapMegabytes << 20), Is.EqualTo(expected));

    [TestCase(6, 96, 33_554_432, 37_748_736, 35_651_584, 22_369_621)]
    [TestCase(7, 96, 33_554_432, 37_748_736, 35_651_584, 22_369_621)]
    [TestCase(7, 384, 234_881_024, 264_241_152, 67_108_864, 55_924_053)]
    [TestCase(7, 768, 503_316_480, 566_231_040, 109_051_904, 100_663_296)]
    [TestCase(8, 96, 44_040_192, 49_545_216, 25_690_112, 18_874_368)]
    [TestCase(8, 456, 327_155_712, 346_030_080, 37_486_592, 59_768_832)]
    [TestCase(8, 952, 686_292_992, 736_100_352, 92_405_760, 124_780_544)]
    public void AFullNode_KeepsItsLimits(int version, long heapMegabytes, long most, long hard, long free, long script)
    {
        MemoryRules rules = MemoryRules.Of(version);
        long heap = heapMegabytes << 20;

        Assert.That((rules.MaxMemory(heap), rules.HardLimit(heap)), Is.EqualTo((most, hard)));
        Assert.That((rules.FreeHeap(heap, most), MemoryRules.ScriptMemory(heap, most)), Is.EqualTo((free, script)));
    }
}
