using NUnit.Framework;

namespace Redis.Server.Tests.Harness;

/// <summary>Runs subcommands of the program in this process.</summary>
internal static class Tool
{
    /// <summary>Returns the exit code.</summary>
    public static int Run(
        string command, IReadOnlyList<string> arguments, TextWriter output, CancellationToken stop = default) =>
        (Redis.Server.Program.Tools(TextReader.Null, output) with { Stop = stop }).Run(command, arguments);

    /// <summary>Asserts the exit code and returns the output.</summary>
    public static async Task<string> RunAsync(int code, string command, params string[] arguments)
    {
        using StringWriter output = new();
        int ended = await Task.Run(() => Run(command, arguments, output));
        TestContext.Out.WriteLine($"{command} {string.Join(' ', arguments)}\n{output}");
        Assert.That(ended, Is.EqualTo(code), $"{output}");
        return $"{output}";
    }
}
