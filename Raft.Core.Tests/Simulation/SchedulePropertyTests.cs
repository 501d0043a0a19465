using NUnit.Framework;

namespace Raft.Core.Tests.Simulation;

public sealed class SchedulePropertyTests
{
    [Test]
    public void TheSeedAndThePart_DecideTheSchedules()
    {
        List<int> first = Draw(seed: 1, part: 0);

        Assert.That(Draw(seed: 1, part: 0), Is.EqualTo(first));
        Assert.That(Enumerable.Range(0, 9).SelectMany(i => Draw((ulong)i / 3, i % 3)), Is.Unique);

        static List<int> Draw(ulong seed, int part)
        {
            List<int> drawn = [];
            new ScheduleProperty<Schedule>(ScheduleGenerator.Arbitrary, Record, "") { Seed = seed }.Check(5, part);
            return drawn;

            Exception? Record(Schedule schedule)
            {
                drawn.Add(schedule.Settings.Seed);
                return null;
            }
        }
    }

    [Test]
    public void AFailure_ShrinksWithinItsRule_AndBeginsWithItsReplay()
    {
        using TemporaryDirectory folder = new();
        ScheduleProperty<NodeSchedule> property = new(NodeSchedule.Arbitrary(kind: 0), FailAtAKill, "replay-nodes")
        {
            Folder = folder.Path,
        };

        string message = Assert.Throws<AssertionException>(() => property.Check(100))!.Message;

        string file = Directory.GetFiles(folder.Path).Single();
        Assert.That(
            message, Does.StartWith($"dotnet run -c Release --project Raft.Core.Tests -- replay-nodes {file}\n"));
        Assert.That(NodeSchedule.Parse(File.ReadAllText(file)).Faults.Single().Kind, Is.EqualTo(NodeFaultKind.Kill));

        // No generated schedule is empty, so only shrinking meets the other rule.
        static Exception? FailAtAKill(NodeSchedule schedule) =>
            schedule.Faults.Any(fault => fault.Kind == NodeFaultKind.Kill) ? new IOException("killed")
            : schedule.Faults.Count == 0 ? new FormatException("another rule") : null;
    }

    [Test]
    public void TheReadme_ShowsTheShortPropertyVerbatim()
    {
        string[] lines = File.ReadAllLines(Path.Combine(SourceTree.Root, "Raft.Core.Tests", "Simulation",
            "ShortProperty.cs"));
        IEnumerable<string> method = lines.SkipWhile(line => line != "{").Skip(1).SkipLast(1)
            .Select(line => line.Length == 0 ? line : line[4..]);

        string page = Path.Combine(SourceTree.Root, "Raft.Core.Tests", "Harness", "README.md");
        Assert.That(File.ReadAllText(page).ReplaceLineEndings("\n"), Does.Contain(string.Join('\n', method)));
    }
}
