using System.Text;
using NUnit.Framework;
using Redis.Server.Engine;
using Redis.Server.Engine.Scripting;
using Redis.Server.Frontend;
using Redis.Server.Modules.Sharding;

namespace Redis.Server.Tests.Shards;

/// <summary>
/// Three groups whose messages are late, whose operators stop in the middle of a move, and whose disks are put back or
/// restored: once all can talk, they say the same.
/// </summary>
internal sealed class AgreementTests
{
    private const int Steps = 60;

    [FsCheck.NUnit.Property(MaxTest = 10)]
    [Category("Long")]
    public void Groups_agree_once_all_can_talk(int seed) => Check(seed);

    [Category("Long")]
    [FsCheck.NUnit.Property(MaxTest = 300)]
    public void Groups_agree_whatever_has_happened(int seed) => Check(seed);

    /// <summary>Its log begins anew, so an entry may have the index that the last change had in the log before.</summary>
    [Test]
    [Category("Long")]
    public void A_restored_group_refuses_a_plan_from_before_it_heard([Range(0, 12)] int entriesBefore)
    {
        using SimulatedGroups groups = new(new Random(1), 3);
        groups.Settle();
        Assert.That(groups.Move(to: 1, firstSlot: 0, isStopped: false) && groups.Settle());
        groups.Restore(1, isNew: true);
        SimulatedGroup restored = groups.Groups[1];
        ShardWriter outdated = new ShardWriter(ShardAction.ReplaceIf).Number(restored.State.Revision).Text(restored.Id)
            .Groups([.. groups.Groups.Select(group => group.State.Table!.Own)]).Number(0);
        for (int i = 0; i < entriesBefore; i++)
            restored.BeginTerm();

        groups.Settle();
        Assert.That(restored.Apply(outdated), Is.EqualTo(ShardState.OutdatedError));
        Assert.That(restored.State.Table!.PlaceOf(0), Is.EqualTo(SlotPlace.Here));
    }

    private static void Check(int seed)
    {
        if (Run(seed, 0, out _) is (int slot, { } failure))
        {
            Run(seed, slot, out string history);
            Assert.Fail($"{failure}\nSlot {slot}:\n{history}");
        }
    }

    /// <summary>What is wrong in the end, and with which slot.</summary>
    private static (int Slot, string? Failure) Run(int seed, int watched, out string history)
    {
        Random random = new(seed);
        using SimulatedGroups groups = new(random, 3);
        StringBuilder seen = new();
        string last = "";
        for (int step = 0; step < Steps; step++)
        {
            groups.Advance(step * 100L);
            string what = Step(groups, random);
            Look($"{step} {what}");
        }

        bool isSettled = groups.Settle();
        Look("settled");
        int slot = Enumerable.Range(0, KeySlot.Count).FirstOrDefault(slot => groups.Groups.Count(
            group => group.State.Table!.PlaceOf(slot) is SlotPlace.Here or SlotPlace.Migrating) != 1, -1);

        // The operator goes on with what was left in the middle.
        bool canMove = slot < 0 && groups.Move(to: 0, firstSlot: 0, isStopped: false);
        Look("moved");
        isSettled &= groups.Settle();
        Look("settled");
        string[] said = [.. groups.Groups.Select(Describe).Distinct()];
        history = $"{seen}";
        return !isSettled ? (0, "there is news for ever") : slot >= 0 ? (slot, $"slot {slot} has not one owner")
            : !canMove ? (0, "slots cannot be moved") : said.Length > 1 ? (0, string.Join("\n\n", said)) : (0, null);

        void Look(string when)
        {
            string now = string.Join(" | ", groups.Groups.Select(group =>
                $"{group.Id[0]}{group.Id[^2..]}: {OwnersOf(group, watched)} {group.State.Table!.VersionOf(watched)}"));
            if (now != last)
                seen.Append(when).Append("\n    ").AppendLine(now);

            last = now;
        }
    }

    private static string Step(SimulatedGroups groups, Random random)
    {
        int which = random.Next(3);
        int other = random.Next(3);
        switch (random.Next(20))
        {
            case < 6:
                groups.Tell(which, other);
                return $"{which} tells {other}";
            case < 10:
                int first = random.Next(20) * 100;
                return $"{first} to {which}: {groups.Move(which, first, isStopped: random.Next(2) == 0)}";
            case < 13:
                return ChangeUser(groups.Groups[which], $"user{random.Next(3)}", random);
            case < 16:
                return ChangeLibrary(groups.Groups[which], $"library{random.Next(3)}", random);
            case 16:
                groups.Save(which);
                return $"{which} is saved";
            case 17:
                groups.Restore(which, isNew: other == 0);
                return $"{which} is {(other == 0 ? "restored" : "put back")}";
            default:
                groups.Toggle(which);
                return $"{which} goes or comes";
        }
    }

    private static string ChangeUser(SimulatedGroup group, string name, Random random) => random.Next(3) == 0
        ? group.Run(isAsking: false, "raft.deluser", name, "0")
        : group.Run(isAsking: false, "raft.setuser", name, "0", "0", "", "on", $"~{random.Next(100)}*");

    private static string ChangeLibrary(SimulatedGroup group, string name, Random random)
    {
        if (random.Next(3) == 0)
            return group.Run(isAsking: false, "FUNCTION", "DELETE", name);

        string function = random.Next(3) == 0 ? "common" : name;
        return group.Run(isAsking: false, "FUNCTION", "LOAD", "REPLACE",
            $"#!lua name={name}\nredis.register_function('{function}', function() return {random.Next(100)} end)");
    }

    /// <summary>What a group says of the slots, users and libraries.</summary>
    private static string Describe(SimulatedGroup group)
    {
        StringBuilder text = new();
        string last = "";
        for (int slot = 0; slot < KeySlot.Count; slot++)
        {
            string owners = OwnersOf(group, slot);
            if (owners != last)
                text.Append(slot).Append(": ").AppendLine(owners);

            last = owners;
        }

        foreach (string name in group.Users.Names.Where(name => group.Users.RulesOf(name) is not null))
            text.Append(name).Append(' ').AppendLine(group.Users.RulesOf(name));

        foreach (FunctionLibrary library in group.Libraries.All)
            text.AppendLine(Encoding.ASCII.GetString(library.Code));

        return text.ToString();
    }

    /// <summary>Who serves a slot, hands it over, and takes it over.</summary>
    private static string OwnersOf(SimulatedGroup group, int slot) =>
        string.Join(' ', new[] { SlotRole.Stable, SlotRole.Migrating, SlotRole.Importing }
            .Select(role => group.State.Table!.Owner(slot, role) is { } owner ? $"{owner.Id[0]}{owner.Id[^2..]}" : "-"));
}
