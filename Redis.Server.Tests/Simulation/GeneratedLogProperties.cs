using System.Reflection;
using System.Text;
using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Tests.Engine.Rdb;
using Redis.Server.Tests.Oracle.Families;
using Kind = Redis.Server.Tests.Simulation.LogStepKind;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// What leaves an engine, over generated logs. No cluster runs, so every command is reached, and no node is quick to
/// claim its reservations or to remove its waiters: snapshots have several of each.
/// </summary>
[Category(ScheduleProperty.Category)]
public sealed class GeneratedLogProperties
{
    private const int Steps = 200;

    private static readonly Gen<Request> Queues =
        from key in Gen.Elements("q1", "q2")
        from number in Gen.Choose(1, 9)
        from line in Gen.Elements($"RPUSH {key} a{number} b{number}", $"LPUSH {key} c{number}", $"BLPOP {key} q1 0",
            $"BRPOP {key} 0.0{number}", $"BLMPOP 0 2 q2 {key} RIGHT COUNT 2", $"BLMOVE {key} q2 LEFT RIGHT 0",
            $"BRPOPLPUSH q1 {key} 0", $"ZADD zq {number} m{number} 1 n", "BZPOPMIN zq 0", "BZMPOP 0 1 zq MAX COUNT 2",
            "XGROUP CREATE xq g 0 MKSTREAM", $"XADD xq * n {number}", "XREAD BLOCK 0 STREAMS xq $",
            $"XREADGROUP GROUP g c{number % 3} BLOCK 0 {(number > 5 ? "NOACK " : "")}STREAMS xq >",
            $"RENAME {key} q2", $"MOVE {key} 1", $"PEXPIRE {key} {number}0")
        select Request.Parse(line);

    private static readonly Gen<Request> Others =
        from key in Gen.Elements("a", "b", "c")
        from number in Gen.Choose(1, 5)
        from line in Gen.Elements($"PEXPIRE {key} {number}0", $"HPEXPIRE {key} {number}0 FIELDS 2 a b",
            $"PERSIST {key}", $"SET {key} {number} PX 100000",
            $"SCRIPT LOAD \"return {number}\"", $"EVAL \"return redis.call('del', 'x{number}')\" 0",
            $"FUNCTION LOAD REPLACE \"#!lua name={key}\\nredis.register_function('{key}{number}', function() end)\"",
            $"FUNCTION DELETE {key}", $"RAFT.DELUSER {key} {number % 2}", "RAFT.SETUSER default 0 0 \"\" resetpass",
            $"RAFT.SETUSER {key} 0 0 \"\" on %R~{number}* &{number} +@read -get \"(~q{number} +blpop)\"")
        select Request.Parse(line);

    private static readonly (string Reason, string Names)[] UngeneratedWrites =
    [
        ("A kind of step sends it around other commands", "raft.once"),
        ("The clients of whole clusters send it, beside a SnapshotTwin", "raft.release"),
        ("It stands for a fence, which the proxies of whole clusters send", "raft.void raft.voidshared"),
        ("Nodes and tools propose it, and the simulators of whole clusters run it beside a SnapshotTwin",
            "raft.answers raft.backup raft.restore raft.unblock"),
    ];

    // They create what other commands need.
    private static readonly string[] Suppliers =
    [
        "set", "rpush", "hset", "sadd", "zadd", "geoadd", "pfadd", "xadd", "xgroup|create", "xreadgroup",
        "raft.setuser",
    ];

    private static IEnumerable<string> Subjects => AllFamilies.List.Select(family => family.Name).Append("queues");

    [Test]
    [LongInGate(DefaultCases = 2)]
    public void ASnapshotAndAReplica_HaveTheEnginesState([ValueSource(nameof(Subjects))] string subject) =>
        Check(subject, cases: subject is "queues" ? 3 : 1);

    [Test]
    [Category("Long")]
    public void TheSame_ForMoreLogs([ValueSource(nameof(Subjects))] string subject) => Check(subject, TestScale.Of(2));

    [Test]
    public void ASortedSetThatSortHasConverted_KeepsTheSignOfZero([Values("", " STORE list")] string store)
    {
        using GeneratedLog log = new(seed: 0, snapshotEvery: 1, compareEvery: 1);
        foreach (string line in (string[])["ZADD z 1 a", $"SORT z ALPHA{store}", "ZADD z -0 b", "ZADD z INCR -0 b"])
            log.Run(new LogStep(Kind.Plain, LogStep.OrdinaryNumbers[0], Request.Parse(line)));

        log.Finish();
        Assert.That(Encoding.ASCII.GetString(log.Engine.Output), Does.EndWith("-0\r\n"));
    }

    [Test]
    public void EveryWriteAndOption_Succeeds_AndLeavesNothingUnsaved() =>
        Assert.That(string.Join(", ", RunDocumentedCommands((int)TestDefaults.Seed, steps: 120)), Is.Empty,
            "These have never succeeded.");

    [Test]
    public void Applications_CrossEveryThreshold_AndLeaveNothingUnsaved()
    {
        Thresholds thresholds = new();
        RunApplications((int)TestDefaults.Seed, thresholds);
        Assert.That(thresholds.Missed, Is.Empty);
    }

    [Test]
    public void AReplica_KeepsAPendingEntry_ThatIsReleasedAfterItsDeletion()
    {
        string[] lines =
        [
            "XADD s 1-0 f v", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c STREAMS s >", "XDEL s 1-0",
            "XNACK s g FATAL IDS 1 1-0",
        ];
        LogStep[] steps =
            [.. lines.Select(line => new LogStep(Kind.Plain, LogStep.OrdinaryNumbers[0], Request.Parse(line)))];

        Assert.That(() => Run(steps), Throws.Nothing);
    }

    /// <summary>The seed is fixed, because another may miss a rare state.</summary>
    [Test]
    [LongInGate]
    public void EveryField_SurvivesASnapshotWhileInUse_OrHasAReason()
    {
        FieldCoverage fields = new();

        RunDocumentedCommands(seed: 2, steps: 120, fields);
        RunApplications(seed: 2, new Thresholds(), fields);
        using EngineGroup group = new(GroupVersion.Newest);
        foreach (byte[] payload in RareStates.Payloads())
        {
            group.Apply(payload);
            Assert.That(fields.FindDifference(group.Engines[0], group.Load(group.Save())), Is.Null);
        }

        RareStates.RecordEditedLine(group.Engines[0]);
        Assert.That(fields.FindDifference(group.Engines[0], group.Load(group.Save())), Is.Null);
        RareStates.StoreConfiguredUser(group.Engines[0]);
        Assert.That(fields.FindDifference(group.Engines[0], group.Load(group.Save())), Is.Null);

        Assert.That(fields.FindUnproven(), Is.Empty, "Set these in RareStates, or give a reason in UnsavedState.");
    }

    [Test]
    public void EveryUnsavedField_Exists()
    {
        const BindingFlags all = BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic;
        IEnumerable<string> fields =
            from assembly in typeof(Node).Assembly.GetReferencedAssemblies().Select(Assembly.Load)
                .Append(typeof(Node).Assembly)
            where assembly.FullName!.StartsWith('R')
            from type in assembly.GetTypes()
            from field in type.GetFields(all)
            select $"{type.Name.Split('`')[0]}.{field.Name.TrimStart('<').Split('>')[0]}";

        Assert.That(UnsavedState.Names.Except(fields), Is.Empty);
    }

    /// <summary>Runs one seed after another until the soak is over. Returns false at the first failure.</summary>
    internal static bool Soak(int firstSeed, SoakLength length, TextWriter output)
    {
        long began = TimeProvider.System.GetTimestamp();
        int seed = firstSeed;
        try
        {
            do
            {
                RunDocumentedCommands(seed, steps: 600);
                RunApplications(seed, new Thresholds());
                seed++;
            }
            while (!length.IsOver(TimeProvider.System.GetElapsedTime(began), seed - firstSeed));
        }
        catch (SimulationException failure)
        {
            output.WriteLine($"seed {seed} FAILS: {failure.Message}");
            return false;
        }

        output.WriteLine($"{seed - firstSeed} seeds hold");
        return true;
    }

    /// <summary>Runs a log for each group of commands. Returns the writes and options that never succeeded.</summary>
    private static IEnumerable<string> RunDocumentedCommands(int seed, int steps, FieldCoverage? fields = null)
    {
        Random random = new(seed);
        Command[] rows = RowsOfEntries();
        WriteCoverage coverage = new(rows.Where(row => row.MayWrite || row.EntersLog).Select(row => row.FullName));
        string[] all = [.. rows.SelectMany(row => Enumerable.Repeat(row.FullName, WeightOf(row)))];
        foreach (IGrouping<string, string> group in all.GroupBy(DocumentedCommands.GroupOf))
        {
            // Generic commands need keys, and streams have by far the most state.
            string[] mix = [.. random.GetItems(all, group.Count() / (group.Key == "generic" ? 1 : 8)), .. group];
            int length = group.Key == "stream" ? 3 * steps : steps;
            RunGroup(mix, length, GroupVersion.Newest);
            if (group.Key is "stream" or "server")
            {
                for (int former = GroupVersion.WholeSnapshots - 2; former < GroupVersion.Newest; former++)
                    RunGroup(mix, length, former);
            }

            void RunGroup(string[] names, int count, int version)
            {
                using GeneratedLog log = new(random.Next(), snapshotEvery: 12, compareEvery: 16, version, fields);
                DocumentedCommands commands = new(random, log.Engine);
                for (int i = 0; i < count; i++)
                {
                    if (version < GroupVersion.Newest && i == count * 3 / 4)
                        log.Upgrade();
                    coverage.Run(log, commands.Next(Pick(names)), KindOf(random), random.Next(100));
                }

                // Whatever the seed, go on with what has not succeeded yet.
                int number = LogStep.OrdinaryNumbers[0];
                log.Run(new LogStep(Kind.Subscribers, DocumentedCommands.Channel, new Request("PING")));
                for (int left = 500; left > 0 && coverage.MissingOf(group) is [_, ..] wanted; left--)
                {
                    while (log.Engine.Context.Databases.Blocked.Count > 0)
                        log.Run(new LogStep(Kind.Unblock, number, new Request("PING")));

                    string[] words = Pick(wanted).Split(' ');
                    string[] suppliers = [.. Suppliers.Intersect(names)];
                    coverage.Run(log, commands.Next(Pick(Pick([names, [.. suppliers, words[0]]]))), Kind.Plain, number);
                    coverage.Run(log, commands.Next(words[0], words[1..]), Kind.Plain, number);
                }

                log.Finish();
            }
        }

        return coverage.Missing;

        T Pick<T>(T[] choices) => choices[random.Next(choices.Length)];
    }

    /// <summary>What an entry can run, without the reads whose replies describe one node's memory.</summary>
    private static Command[] RowsOfEntries()
    {
        using OracleEngine engine = new([], file: null);
        return
        [
            .. engine.Context.Table.Commands.SelectMany(row => row.Subcommands.Count > 0 ? row.Subcommands : [row])
                .Where(row => row.Handler is not null && !row.Has(CommandTraits.NodeLocalReply))
                .Where(row => row.MayWrite || row.EntersLog
                    || (row.Keys.Count > 0 && row.Container?.Name != "object" && row.Name != "watch"))
                .Where(row => !UngeneratedWrites.Any(excluded => excluded.Names.Split(' ').Contains(row.FullName)))
                .OrderBy(row => row.FullName, StringComparer.Ordinal),
        ];
    }

    /// <summary>Options need more attempts, and additions must outweigh removals.</summary>
    private static int WeightOf(Command row) => row.FullName switch
    {
        string name when Suppliers.Contains(name) => 40,
        "xidmprecord" => 15,
        _ when row.MayWrite => 3 + DocumentedCommands.OptionsOf(row.FullName).Count(),
        _ => 1,
    };

    private static Kind KindOf(Random random) => random.Next(8) switch
    {
        0 => (Kind)random.Next(Enum.GetValues<Kind>().Length),
        1 => (Kind)random.Next((int)Kind.Watching),
        _ => Kind.Plain,
    };

    private static void RunApplications(int seed, Thresholds thresholds, FieldCoverage? fields = null)
    {
        Kind[] events = [Kind.Pause, Kind.Election, Kind.Confirm, Kind.Confirm, Kind.Claim, Kind.Release, Kind.Retry];
        Random random = new(seed);
        foreach (Func<ApplicationLoads, IEnumerable<Request>> load in ApplicationLoads.All)
        {
            using GeneratedLog log = new(random.Next(), snapshotEvery: 20, compareEvery: 100, fields: fields);
            thresholds.Reset();
            foreach (Request request in load(new ApplicationLoads(random, log.Engine.Context)))
            {
                int number = LogStep.OrdinaryNumbers[random.Next(LogStep.OrdinaryNumbers.Count)];
                log.Run(new LogStep(random.Next(4) == 0 ? Kind.Token : Kind.Plain, number, request));
                thresholds.Measure(log.Engine.Context);
                if (random.Next(8) == 0)
                    log.Run(new LogStep(events[random.Next(events.Length)], number, request));
            }

            log.Finish();
        }
    }

    private static void Check(string subject, int cases)
    {
        Gen<Request> own = AllFamilies.List.FirstOrDefault(family => family.Name == subject)
            ?.Requests ?? Queues;
        Gen<Request> any = Gen.OneOf(AllFamilies.List.Select(family => family.Requests));
        Gen<LogStep> step =
            from kind in Gen.Frequency((4, Gen.Constant(Kind.Plain)), (2, Gen.Elements(Enum.GetValues<Kind>())),
                (2, Gen.Elements(Kind.Token, Kind.Script, Kind.Transaction)))
            from number in Gen.Choose(0, 99)
            from request in Gen.Frequency((16, own), (2, any), (1, Queues), (2, Others)).Where(IsWrite)
            select new LogStep(kind, number, request);
        Prop.ForAll(Arb.From(step.ArrayOf(Steps), ScheduleProperty.Shorten), Run)
            .Check(TestDefaults.Properties.WithMaxTest(cases).WithQuietOnSuccess(true));
    }

    private static bool IsWrite(Request request) => Workload.IsCheap(request)
        && (Workload.Table.Find(request.Args[0]) is { Handler: not null, MayWrite: true }
            || request.Name is "xgroup" or "xread" or "script" or "function" or "raft.setuser" or "raft.deluser");

    private static void Run(LogStep[] steps)
    {
        using GeneratedLog log = new(seed: steps.Sum(step => step.Number), snapshotEvery: 8, compareEvery: 1);
        foreach (LogStep step in steps)
            log.Run(step);
        log.Finish();
    }
}
