using NUnit.Framework;
using Redis.Server.Engine;
using Redis.Server.Modules.Sharding;

namespace Redis.Server.Tests.Shards;

/// <summary>SCRIPT LOAD is for all groups, and SCRIPT FLUSH for one.</summary>
[TestFixture]
internal sealed class SharedScriptTests
{
    private const long Day = 86_400_000;

    private SimulatedGroups _groups = null!;

    [SetUp]
    public void Form() => _groups = new SimulatedGroups(new Random(1), 2);

    [TearDown]
    public void Stop() => _groups.Dispose();

    [Test]
    public void A_script_that_is_loaded_again_reaches_the_groups_that_flushed_it(
        [Values(new[] { 0 }, new[] { 1 }, new[] { 0, 1 })] int[] flushing, [Values(0, 1)] int loading)
    {
        _groups.Groups[0].Clock = Day;
        string sha = Load(0, "return 42");
        Exchange();
        foreach (int group in flushing)
            Run(group, "SCRIPT", "FLUSH");

        Load(loading, "return 42");
        Exchange();
        Assert.That(Run(0, "EVALSHA", sha, "0") + Run(1, "EVALSHA", sha, "0"), Is.EqualTo(":42:42"));
    }

    [Test]
    public void A_flush_lasts_and_concerns_one_group([Values] bool isRestarted)
    {
        string sha = Load(0, "return 42");
        Exchange();
        Run(1, "SCRIPT", "FLUSH");
        if (isRestarted)
        {
            _groups.Save(1);
            _groups.Restore(1, isNew: false);
        }

        Exchange();
        Assert.That(Run(0, "SCRIPT", "EXISTS", sha) + Run(1, "SCRIPT", "EXISTS", sha), Is.EqualTo("[:1][:0]"));
    }

    [Test]
    public void Flushed_scripts_leave_one_mark_for_each_group()
    {
        for (int round = 0; round < 3; round++)
        {
            for (int i = 0; i < 10; i++)
                Load(i % 2, $"return {round}{i}");

            Exchange();
            Run(0, "SCRIPT", "FLUSH");
            Exchange();
            Run(1, "SCRIPT", "FLUSH");
            Exchange();
            Assert.That(_groups.Groups.Select(group => group.State.Items.Times.Count), Is.All.EqualTo(2));
        }
    }

    /// <summary>Release 0.2.0 offers whatever a group does not list, and flushed scripts without their body.</summary>
    [Test]
    public void Offers_of_an_older_group_do_not_undo_a_flush()
    {
        SimulatedGroup group = _groups.Groups[0];
        string sha = Load(0, "return 42");
        long version = group.State.Items.Times.Single().Time;
        Run(0, "SCRIPT", "FLUSH");
        foreach (ShardWriter offer in new[] { Offer(version, "return 42"u8.ToArray()), Offer(version + 1, null) })
        {
            Assert.That(group.State.Items.IsRedundant(offer.ToArray()));
            group.Apply(offer);
            Assert.That(Run(0, "SCRIPT", "EXISTS", sha), Is.EqualTo("[:0]"));
        }

        ShardWriter later = Offer(version + 1, "return 42"u8.ToArray());
        Assert.That(group.State.Items.IsRedundant(later.ToArray()), Is.False);
        group.Apply(later);
        Assert.That(Run(0, "SCRIPT", "EXISTS", sha), Is.EqualTo("[:1]"));

        ShardWriter Offer(long time, byte[]? body) => new ShardWriter(ShardAction.Common).Text(_groups.Groups[1].Id)
            .Number(1).Count(1).Item(new CommonItem(CommonKind.Script, sha, time, body));
    }

    private void Exchange() => Assert.That(_groups.Settle(), "the groups never run out of changes");

    private string Load(int group, string script) => Run(group, "SCRIPT", "LOAD", script)[1..];

    private string Run(int group, params string[] words) => _groups.Groups[group].Run(isAsking: false, words);
}
