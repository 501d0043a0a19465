using NUnit.Framework;

namespace Raft.Core.Tests.Planted;

public sealed class BugHuntTests
{
    private static readonly PlantedBug Bug = new("1", "A bug", [new SourceChange("Engine/A.cs", "<", "<=")]);

    [Test]
    public void AFailureThatNeedsTheBugIsACatch()
    {
        FakeBuild build = new();

        Assert.That(new BugHunt(build.Compile).Run(Bug, ["Engine"], [() => null, build.Check]),
            Is.EqualTo((true, "wrong reply")));
    }

    [Test]
    public void ABugThatNoCheckNoticesSurvives() =>
        Assert.That(new BugHunt(new FakeBuild().Compile).Run(Bug, ["Engine"], [() => null]).IsCaught, Is.False);

    [Test]
    public void TheCrashOfAStaleBuildIsNoCatch()
    {
        FakeBuild build = new() { ChangedProject = "Engine" };
        BugHunt hunt = new(build.Compile);

        // The control run of another project proves nothing about this one.
        Assert.That(hunt.Run(Bug, ["Frontend"], [build.Check]).IsCaught, Is.True);
        (bool isCaught, string how) = hunt.Run(Bug, ["Engine"], [build.Check]);

        Assert.That(isCaught, Is.False);
        Assert.That(how, Does.Contain("without the bug"));
    }

    [Test]
    public void EachCheckHasItsOwnControlRun()
    {
        FakeBuild build = new();
        BugHunt hunt = new(build.Compile);

        Assert.That(hunt.Run(Bug, ["Engine"], [build.Check]).IsCaught, Is.True);
        Assert.That(hunt.Run(Bug, ["Engine"], [() => "always fails"]).IsCaught, Is.False);
    }

    [Test]
    public void AControlRunServesLaterBugs()
    {
        FakeBuild build = new();
        BugHunt hunt = new(build.Compile);

        hunt.Run(Bug, ["Engine"], [build.Check]);
        hunt.Run(Bug with { Number = "2" }, ["Engine"], [build.Check]);

        Assert.That(string.Join(' ', build.Numbers), Is.EqualTo("1 0 2"));
    }

    [Test]
    public void BugsWithTestsOfTheirOwnShareAControlRun()
    {
        FakeBuild build = new();
        BugHunt hunt = new(build.Compile);

        Assert.That(hunt.Run(Bug, ["Engine"], [() => "fails"], build.Check).IsCaught, Is.True);
        Assert.That(hunt.Run(Bug with { Number = "2" }, ["Engine"], [() => "fails"], build.Check).IsCaught, Is.True);
        Assert.That(string.Join(' ', build.Numbers), Is.EqualTo("1 0 2"));
    }

    [TestCase("1", Description = "with the bug")]
    [TestCase("0", Description = "in the control run")]
    public void ACompilerErrorIsNoCatch(string broken)
    {
        FakeBuild build = new();
        BugHunt hunt = new((bug, projects) => build.Compile(bug, projects) ?? (bug.Number == broken ? "error" : null));

        Assert.That(hunt.Run(Bug, ["Engine"], [build.Check]).IsCaught, Is.False);
    }

    private sealed class FakeBuild
    {
        private string? _failure;

        /// <summary>A project whose source no longer fits the other assemblies of the regular build.</summary>
        public string? ChangedProject { get; init; }

        public List<string> Numbers { get; } = [];

        public string? Compile(PlantedBug bug, IReadOnlyList<string> projects)
        {
            Numbers.Add(bug.Number);
            _failure = projects.Contains(ChangedProject) ? "it crashed" : bug.Changes.Count > 0 ? "wrong reply" : null;
            return null;
        }

        public string? Check() => _failure;
    }
}
