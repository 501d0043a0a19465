using System.Collections.Concurrent;
using System.Diagnostics;
using NUnit.Framework;

namespace Raft.Core.Tests.Embedding;

/// <summary>A running example, as its user sees it: a console with both of its outputs.</summary>
internal sealed class ExampleProcess : IDisposable
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(90);

    private readonly ConcurrentQueue<string> _lines = [];
    private readonly BlockingCollection<string> _unread = [];
    private readonly Process _process;

    public ExampleProcess(string program, string[] arguments, string directory)
    {
        _process = ExternalProcess.StartPiped(
            new("dotnet", [program, .. arguments]) { WorkingDirectory = directory });
        _process.OutputDataReceived += (_, line) => Add(line.Data, _unread);
        _process.ErrorDataReceived += (_, line) => Add(line.Data, unread: null);
        _process.BeginOutputReadLine();
        _process.BeginErrorReadLine();
    }

    public string Output => string.Join('\n', _lines);

    /// <summary>Skips to the next line of the standard output with this beginning, and returns its rest.</summary>
    public string Expect(string beginning)
    {
        for (Stopwatch waited = Stopwatch.StartNew(); waited.Elapsed < Limit;)
        {
            if (_unread.TryTake(out string? line, Limit) && line.StartsWith(beginning, StringComparison.Ordinal))
                return line[beginning.Length..];
        }

        throw new TimeoutException($"No line begins with '{beginning}':\n{Output}");
    }

    /// <summary>Types a line, and then does as <see cref="Expect"/>.</summary>
    public string Ask(string line, string beginning)
    {
        _process.StandardInput.WriteLine(line);
        return Expect(beginning);
    }

    public void AskUntil(string line, string answer) =>
        Assert.That(() => Ask(line, ""), Is.EqualTo(answer).After((int)Limit.TotalMilliseconds, 50));

    /// <summary>Returns the exit code once the output has ended, which a child process would prevent.</summary>
    public int WaitForExit()
    {
        Assert.That(_process.WaitForExitAsync().Wait(Limit), $"It has not ended:\n{Output}");
        return _process.ExitCode;
    }

    /// <summary>Sends SIGTERM to the process, and not to its children. Windows has no such signal.</summary>
    public void Terminate()
    {
        if (OperatingSystem.IsWindows())
            _process.Kill();
        else if (!_process.HasExited)
            ExternalProcess.Run("sh", "-c", $"kill {_process.Id}");

        WaitForExit();
    }

    public void Kill()
    {
        _process.Kill();
        WaitForExit();
    }

    public void Dispose() => _process.Dispose();

    private void Add(string? line, BlockingCollection<string>? unread)
    {
        if (line is null)
            return;

        _lines.Enqueue(line);
        unread?.Add(line);
    }
}
