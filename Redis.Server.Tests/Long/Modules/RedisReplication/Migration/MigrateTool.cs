using NUnit.Framework;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tests.Modules.RedisReplication.Migration;

/// <summary>Runs migrate in this process, where a test can act between two of its steps.</summary>
internal sealed class MigrateTool(string[] arguments)
{
    /// <summary>What the user types.</summary>
    public string Input { get; init; } = "";

    /// <summary>Receives each line. The tool waits for it.</summary>
    public Func<string, Task> OnLine { get; init; } = _ => Task.CompletedTask;

    /// <summary>Stands for Ctrl-C.</summary>
    public CancellationToken Stop { get; init; }

    /// <summary>Asserts the exit code, and returns the output with its progress lines.</summary>
    public async Task<string> RunAsync(int code, params string[] more)
    {
        using StringReader input = new(Input);
        using Terminal output = new(OnLine);
        ToolContext context = Redis.Server.Program.Tools(input, output) with { Stop = Stop, Progress = new(output) };
        int ended = await Task.Factory.StartNew(() => context.Run("migrate", [.. arguments, .. more]),
            CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        await TestContext.Out.WriteLineAsync($"migrate {string.Join(' ', more)}\n{output}");
        Assert.That(ended, Is.EqualTo(code), $"{output}");
        return $"{output}";
    }

    private sealed class Terminal(Func<string, Task> onLine) : StringWriter
    {
        public override void WriteLine(string? value)
        {
            base.WriteLine(value);
            onLine(value ?? "").GetAwaiter().GetResult();
        }
    }
}
