using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Cluster;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>Who gets which slots, and what is made of groups that were left in the middle of a move.</summary>
internal sealed class SlotPlanTests
{
    [FsCheck.NUnit.Property(MaxTest = 100)]
    public void AllGroups_GetEquallyManyByTheFewestMoves(byte groups, int seed)
    {
        int count = 1 + (groups % 7);
        Random random = new(seed);
        int[] ends = [.. Enumerable.Range(0, count - 1).Select(_ => random.Next(KeySlot.Count)).Order(), KeySlot.Count];
        ShardGroup[] before =
            [.. ends.Select((end, i) => Group(i, i == 0 ? 0 : ends[i - 1], end - 1, SlotRole.Stable))];
        SlotPlan plan = new(before);
        int[] counts = [.. Enumerable.Range(0, count).Select(plan.CountOf)];
        int moved = 0;
        foreach (SlotBatch batch in plan.PlanRebalance(Equal(count)))
        {
            plan.Begin(batch);
            plan.End(batch);
            moved += batch.Slots.Count;
        }

        int share = KeySlot.Count / count;
        Assert.That(Enumerable.Range(0, count).Select(plan.CountOf), Is.All.InRange(share, share + 1));
        Assert.That(Enumerable.Range(0, count).Sum(plan.CountOf), Is.EqualTo(KeySlot.Count));
        Assert.That(moved,
            Is.InRange(counts.Sum(one => Math.Max(0, one - share - 1)), counts.Sum(one => Math.Max(0, one - share))));
        Assert.That(plan.PlanRebalance(Equal(count)), Is.Empty);
    }

    [Test]
    public void AGroupWithoutSlots_BeginsWithOne()
    {
        SlotPlan plan = new([Group(0, 0, KeySlot.Count - 1, SlotRole.Stable), Group(1, 0, -1, SlotRole.Stable)]);
        IReadOnlyList<SlotBatch> batches = plan.PlanMove(Enumerable.Range(0, 600), 1);
        Assert.That(batches.Select(batch => batch.Slots.Count), Is.EqualTo(new[] { 1, 512, 87 }));
        plan.End(batches[0]);
        Assert.That(plan.PlanMove(Enumerable.Range(0, 600), 1).Select(batch => batch.Slots.Count),
            Is.EqualTo(new[] { 512, 87 }));
    }

    [Test]
    public void Weights_SayWhoGetsHowMany()
    {
        SlotPlan plan = new([Group(0, 0, KeySlot.Count - 1, SlotRole.Stable), Group(1, 0, -1, SlotRole.Stable),
            Group(2, 0, -1, SlotRole.Stable)]);
        foreach (SlotBatch batch in plan.PlanRebalance([1, 2, 0.5]))
            plan.End(batch);
        Assert.That(Enumerable.Range(0, 3).Select(plan.CountOf), Is.EqualTo(new[] { 4682, 9362, 2340 }));

        foreach (SlotBatch batch in plan.PlanRebalance([1, 0, 1]))
            plan.End(batch);
        Assert.That(Enumerable.Range(0, 3).Select(plan.CountOf), Is.EqualTo(new[] { 8192, 0, 8192 }),
            "a weight of 0 empties a group");
    }

    [TestCase(SlotRole.Stable, SlotRole.Importing, 0, 1, TestName = "only the new owner knows")]
    [TestCase(SlotRole.Migrating, SlotRole.Importing, 0, 1, TestName = "both know")]
    [TestCase(SlotRole.Importing, SlotRole.Migrating, 1, 0, TestName = "both know, and it goes back")]
    [TestCase(SlotRole.Importing, SlotRole.Importing, 0, 1, TestName = "one knows that it goes back")]
    [TestCase(SlotRole.Migrating, SlotRole.Stable, 1, SlotPlan.NoGroup,
        TestName = "the old owner does not know that it is over")]
    public void AMove_IsGoneOnWithFromWhereverItWasLeft(SlotRole one, SlotRole other, int owner, int target)
    {
        SlotPlan plan = new([Group(0, 0, 9, one), Group(1, 0, 9, other)]);
        Assert.That(plan.CountOf(owner), Is.EqualTo(10));
        Assert.That(
            plan.Unfinished.Select(batch => (batch.From, batch.To, batch.Slots.Count)),
            Is.EqualTo(target == SlotPlan.NoGroup ? [] : new[] { (owner, target, 10) }));
    }

    [Test]
    public void TwoGroupsThatServeASlot_AreNamed() =>
        Assert.That(
            () => new SlotPlan([Group(0, 0, 9, SlotRole.Stable), Group(1, 9, 9, SlotRole.Stable)]),
            Throws.TypeOf<FormatException>()
                .With.Message.Contains($"{TestGroups.IdOf(0)} and {TestGroups.IdOf(1)} both serve slot 9"));

    private static double[] Equal(int groups) => [.. Enumerable.Repeat(1.0, groups)];

    private static ShardGroup Group(int number, int first, int last, SlotRole role) =>
        new(TestGroups.IdOf(number), last < first ? [] : [new SlotRange(first, last, role, 0)], []);
}
