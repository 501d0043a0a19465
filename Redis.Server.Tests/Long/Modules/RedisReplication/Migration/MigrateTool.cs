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

    /// <summary>Stands for SIGKILL when <see cref="OnLine"/> throws it, because the tool does not catch it.</summary>
    public static Exception Kill => new InvalidOperationException("killed");

    /// <summary>Asserts the exit code, and returns the output with its progress lines.</summary>
    public async Task<string> RunAsync(int code, params string[] more)
    {
        (int? ended, string output) = await TryRunAsync(more);
        Assert.That(ended, Is.EqualTo(code), output);
        return output;
    }

    /// <summary>Runs the tool up to the first line with this text, and kills it there.</summary>
    public async Task KillAtAsync(string text, params string[] more)
    {
        MigrateTool tool = new(arguments)
        {
            OnLine = line => line.Contains(text, StringComparison.Ordinal) ? throw Kill : Task.CompletedTask,
        };
        (int? ended, string output) = await tool.TryRunAsync(more);
        Assert.That(ended, Is.Null, output);
    }

    /// <summary>The exit code is null if the tool was killed.</summary>
    public async Task<(int? Code, string Output)> TryRunAsync(params string[] more)
    {
        using StringReader input = new(Input);
        using Terminal output = new(OnLine);
        ToolContext context = Redis.Server.Program.Tools(input, output) with { Stop = Stop, Progress = new(output) };
        try
        {
            int ended = await Task.Factory.StartNew(() => context.Run("migrate", [.. arguments, .. more]),
                CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
            return (ended, $"{output}");
        }
        catch (InvalidOperationException exception) when (exception.Message == Kill.Message)
        {
            return (null, $"{output}");
        }
        finally
        {
            await TestContext.Out.WriteLineAsync($"{DateTime.UtcNow:T} migrate {string.Join(' ', more)}\n{output}");
        }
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
