using System.Diagnostics;
using System.Globalization;
using NUnit.Framework;

namespace Redis.Server.Tests.Applications;

/// <summary>
/// An application in another language, driven by a line protocol. It prints "ready", or "missing" and the missing
/// dependency. It then reads item numbers and prints "+ number" when one is acknowledged, "- number reason" when it
/// fails, and "! number" when it is done.
/// </summary>
internal static class ApplicationScript
{
    /// <exception cref="MissingDependencyException">A dependency is not installed.</exception>
    public static async Task<Application> StartAsync(string name, string interpreter, string script,
        params string[] arguments)
    {
        (Process process, Task<string> errors) = await LaunchAsync(interpreter, script, arguments);
        Application application = new(name);
        application.Owns(process);
        _ = Task.Run(async () =>
        {
            while (await process.StandardOutput.ReadLineAsync() is { } line)
                Hear(application, line);
            application.Break(await errors);
        });
        application.StartGiving(id =>
        {
            try
            {
                process.StandardInput.WriteLine(id);
            }
            catch (IOException)
            {
                // The script has exited; the reader of its output reports why.
            }
        });
        return application;
    }

    /// <summary>Starts a script and waits until it is ready. Also returns what it will have printed as errors.</summary>
    /// <exception cref="MissingDependencyException">A dependency is not installed.</exception>
    public static async Task<(Process Process, Task<string> Errors)> LaunchAsync(string interpreter, string script,
        string[] arguments, string directory = "")
    {
        if (Interpreter(interpreter) is not { } program)
            throw new MissingDependencyException($"{interpreter} is not installed.");
        string path = Path.Combine(TestContext.CurrentContext.TestDirectory, "Applications", script);
        Process process = ExternalProcess.StartPiped(
            new(program, [path, .. arguments]) { WorkingDirectory = directory });
        Task<string> errors = process.StandardError.ReadToEndAsync();
        string first = await process.StandardOutput.ReadLineAsync() ?? $"nothing: {await errors}";
        if (first == "ready")
            return (process, errors);

        process.Dispose();
        throw first.StartsWith("missing ", StringComparison.Ordinal) ? new MissingDependencyException(first[8..])
            : new InvalidOperationException($"{script} {string.Join(' ', arguments)} said {first}");
    }

    private static string? Interpreter(string name) =>
        name == "python3" && File.Exists("/usr/bin/python3") ? "/usr/bin/python3"
            : InstalledProgram.Find(name); // Debian's has its packages

    private static void Hear(Application application, string line)
    {
        if (line.Split(' ', 3) is not [['+' or '-' or '!'], var number, .. var reason]
            || !int.TryParse(number, CultureInfo.InvariantCulture, out int id))
        {
            return; // some print library messages
        }

        if (line[0] == '+')
            application.Acknowledge(id);
        else if (line[0] == '!')
            application.Done(id);
        else
            application.Fail(id, string.Concat(reason));
    }
}
